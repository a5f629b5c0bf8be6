package dispatcher

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	batchWindow      = 5 * time.Millisecond   // changes within this window share a heartbeat
	heartbeatTimeout = 700 * time.Millisecond // for the leader's response; by then the leader may have changed
)

// pendingBeat accumulates the session updates for the next heartbeat to the leader.
type pendingBeat struct {
	leader  swarm.NodeID // leader that has the full session list; empty if it must be resent
	heard   map[swarm.NodeID]bool
	changed map[swarm.NodeID]bool // nodes whose session started or ended
	last    wire.Beat             // last heartbeat sent
	at      time.Time             // when last was sent
}

// canSkip reports whether a heartbeat has no updates and need not be sent. Two empty heartbeats per
// managerSilenceLimit are still sent, to show that this manager is alive.
func (u *pendingBeat) canSkip(next wire.Beat, heartbeat time.Duration, now time.Time) bool {
	hasUpdates := next.Full || len(next.Sessions)+len(next.Ended)+len(next.Heard) > 0
	progressed := next.Index != u.last.Index || !slices.Equal(next.Behind, u.last.Behind)
	return !hasUpdates && !progressed && now.Sub(u.at) < heartbeat/2
}

func (u *pendingBeat) markChanged(node swarm.NodeID) {
	if u.changed == nil {
		u.changed = make(map[swarm.NodeID]bool)
	}
	u.changed[node] = true
}

// reset makes the next heartbeat carry the full session list.
func (u *pendingBeat) reset() {
	u.leader, u.changed = "", nil
	clear(u.heard)
}

// reportSoon triggers the next heartbeat without waiting for the interval.
func (d *Dispatcher) reportSoon() {
	select {
	case d.urgent <- struct{}{}:
	default:
	}
}

// reportToLeader sends heartbeats to the leader while this manager is a follower.
func (d *Dispatcher) reportToLeader(ctx context.Context) error {
	if d.config.Peers == nil {
		return nil
	}
	for {
		d.mu.Lock()
		interval, t := d.settings.heartbeat/8, d.term
		d.mu.Unlock()
		if t != nil { // this manager is the leader
			select {
			case <-ctx.Done():
				return ctx.Err()
			case <-t.done:
			}
			continue
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(interval):
		case <-d.urgent:
			if err := sleep.For(ctx, batchWindow); err != nil {
				return err
			}
		}

		leader, known := d.config.Store.Leader()
		if known && leader.Node != d.config.Local {
			d.sendHeartbeat(ctx, leader.Node, leader.Address)
		}
	}
}

// sendHeartbeat sends one heartbeat. If the leader does not accept it, its updates are resent with
// the next one.
func (d *Dispatcher) sendHeartbeat(ctx context.Context, leader swarm.NodeID, address string) {
	message, ready := d.nextHeartbeat(leader)
	if !ready {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, heartbeatTimeout)
	defer cancel()
	sent := time.Now()
	reply, err := d.config.Peers.Beat(ctx, address, message)
	d.noteLeaderClock(reply.Clock, sent)
	if err == nil && !reply.Refused && !reply.Full {
		return
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	d.unsent.leader = ""
	if d.term == nil {
		for _, node := range message.Heard {
			d.unsent.heard[node] = true
		}
	}
	if err == nil && reply.Full {
		d.reportSoon()
	}
}

// nextHeartbeat builds the next heartbeat. It returns false if this manager has no state yet or
// nothing new to report.
func (d *Dispatcher) nextHeartbeat(leader swarm.NodeID) (beat wire.Beat, ready bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.view == nil || d.term != nil {
		return beat, false
	}
	beat = wire.Beat{Manager: d.config.Local, Index: d.view.Index(), Full: d.unsent.leader != leader}
	if beat.Full {
		beat.Sessions = slices.Sorted(maps.Keys(d.sessions))
	}
	for node := range d.unsent.changed {
		switch {
		case d.sessions[node] == nil:
			beat.Ended = append(beat.Ended, node)
		case !beat.Full:
			beat.Sessions = append(beat.Sessions, node)
		}
	}
	beat.Heard = slices.Sorted(maps.Keys(d.unsent.heard))
	for node, s := range d.sessions {
		if index := s.appliedIndex(beat.Index); index < beat.Index {
			beat.Behind = append(beat.Behind, wire.Reach{Node: node, Index: index})
		}
	}
	slices.SortFunc(beat.Behind, func(a, b wire.Reach) int { return cmp.Compare(a.Node, b.Node) })
	now := time.Now()
	if d.unsent.canSkip(beat, d.settings.heartbeat, now) {
		return beat, false
	}
	d.unsent.last, d.unsent.at = beat, now
	d.unsent.leader, d.unsent.changed = leader, nil
	clear(d.unsent.heard)
	return beat, true
}

// Beat handles a follower's heartbeat, which lists the nodes that have recently contacted the
// follower. Only the leader accepts it.
func (d *Dispatcher) Beat(ctx context.Context, beat wire.Beat) (wire.BeatReply, error) {
	caller, err := wire.Caller(ctx)
	if err != nil && !errors.Is(err, wire.ErrPlain) {
		return wire.BeatReply{}, err
	}
	if err == nil && caller.Node != beat.Manager {
		return wire.BeatReply{}, fmt.Errorf("manager %q sent a heartbeat as %q: its certificate is for another node", caller.Node, beat.Manager)
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	if d.term == nil {
		return wire.BeatReply{Refused: true}, nil
	}
	known := d.term.presence.noteHeartbeat(beat, time.Now())
	if len(beat.Sessions) > 0 {
		d.wakeWaiting()
	}
	d.reportDrained()
	return wire.BeatReply{Full: !known, Clock: time.Now()}, nil
}
