package dispatcher

import (
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/internal/security/identity"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// term holds the dispatcher's state for one leadership term.
type term struct {
	presence    *presence
	drains      drains
	transitions map[swarm.NodeID]swarm.NodeState // node state changes to write
	pending     chan struct{}                    // signaled when transitions is non-empty
	done        chan struct{}
}

// observeNode updates the presence tracker from a node's stored record, or removes the node if it
// no longer exists.
func (t *term) observeNode(id swarm.NodeID, node swarm.Node, known bool) {
	if t == nil {
		return
	}
	if known {
		t.presence.noteState(node, time.Now())
	} else {
		delete(t.presence.nodes, id)
	}
}

// watch is the failure detector. Several times per heartbeat interval, it checks for leadership
// changes, lost contact with the leader and nodes that have missed heartbeats.
func (d *Dispatcher) watch(ctx context.Context) error {
	last := time.Now()
	for {
		d.check(time.Now())
		wait := sleep.Aligned(d.checkInterval())
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-d.recheck:
		case <-time.After(wait):
		}
		now := time.Now()
		if paused := now.Sub(last) - wait; paused > d.heartbeat()/2 {
			d.skipPause(paused, now)
		}
		last = now
	}
}

func (d *Dispatcher) checkInterval() time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.alone {
		return aloneInterval(d.settings.heartbeat)
	}
	return d.settings.heartbeat / 8
}

// aloneInterval is how often the only node is checked and exchanges messages with itself: by default, each second.
func aloneInterval(heartbeat time.Duration) time.Duration { return heartbeat * 5 / 4 }

// setAlone records whether the cluster consists of this node only. Its tasks then have nowhere to
// fail over to, so heartbeats and checks are less frequent. The caller must hold d.mu.
func (d *Dispatcher) setAlone(alone bool) {
	if alone == d.alone {
		return
	}
	d.alone = alone
	d.announceInterval()
	select {
	case d.recheck <- struct{}{}:
	default:
	}
}

func (d *Dispatcher) heartbeat() time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.settings.heartbeat
}

// skipPause extends all heartbeat deadlines by the time during which this process was suspended.
func (d *Dispatcher) skipPause(paused time.Duration, now time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.contact.skipPause(paused, now)
	for _, s := range d.sessions {
		s.heard = afterPause(s.heard, paused, now)
	}
	if d.term != nil {
		d.term.presence.skipPause(paused, now)
	}
}

// check runs one iteration of watch.
func (d *Dispatcher) check(now time.Time) {
	leader, known := d.config.Store.Leader()
	leads := known && leader.Node == d.config.Local
	lastContact := d.config.Store.LastContact()
	view, members := d.config.Store.View(), d.config.Store.Members()
	d.leases.Observe(d.raft.LeaderTerm())

	d.mu.Lock()
	defer d.mu.Unlock()
	d.updateSettings(view, members)
	d.setLeading(leads, view, now)
	onlyOwnSession := len(d.sessions) == 1 && d.sessions[d.config.Local] != nil
	d.setAlone(leads && onlyOwnSession && len(d.term.presence.nodes) == 1)
	d.checkContact(leads, lastContact, now)
	processed := d.processedUntil(now)
	d.expireSessions(processed)
	if d.term == nil {
		return
	}
	for _, manager := range d.term.presence.dropSilentManagers(now) {
		d.log.Warn("manager missed heartbeats; its agents will reconnect to other managers", "node", manager)
	}
	d.term.transitions = d.term.presence.wrongStates(processed) // supersedes transitions that are not written yet
	if len(d.term.transitions) > 0 {
		select {
		case d.term.pending <- struct{}{}:
		default:
		}
	}
}

// setLeading starts or ends this manager's term. The caller must hold d.mu.
func (d *Dispatcher) setLeading(leads bool, view *store.View, now time.Time) {
	switch {
	case leads == (d.term != nil):
		return
	case !leads:
		close(d.term.done)
		d.term = nil
		d.unsent.reset()
		return
	}

	d.term = &term{
		presence: newPresence(d.settings.heartbeat, view.Nodes(), now), drains: newDrains(),
		pending: make(chan struct{}, 1), done: make(chan struct{}),
	}
	if now.Sub(d.began) < clusterRestart {
		d.term.presence.allowReturn(now.Add(returnTime))
	}
	for node := range d.sessions {
		d.term.presence.noteHeard(node, d.config.Local, now)
	}
	if d.view == nil {
		return
	}
	for stack := range d.stacks.draining {
		d.term.noteDrains(d.view.Index(), stack, d.stacks.parts[stack].draining)
	}
	d.reportDrained()
}

// checkContact ends all agent sessions when contact with the leader is lost. The caller must hold
// d.mu.
func (d *Dispatcher) checkContact(leads bool, lastContact, now time.Time) {
	if leads {
		lastContact = now
	}
	if !d.contact.update(lastContact, now) {
		return
	}
	d.log.Warn("lost contact with the leader; disconnecting agents so that they use another manager", "sessions", len(d.sessions))
	for _, s := range d.sessions {
		s.end(errNoContact)
	}
}

// processedUntil returns the time up to which this manager has processed heartbeats. An overloaded
// manager falls behind, and that delay must not count against other nodes. The delay is measured
// from the heartbeats of the manager's local agent. It is capped at silenceLimit, because the local
// agent may itself be down. The caller must hold d.mu.
func (d *Dispatcher) processedUntil(now time.Time) time.Time {
	local := d.sessions[d.config.Local]
	if local == nil {
		return now
	}
	lag := now.Sub(local.heard) - d.settings.heartbeat
	return now.Add(-min(max(lag, 0), silenceLimit(d.settings.heartbeat)))
}

// expireSessions ends the sessions of agents whose heartbeats have timed out. The caller must hold
// d.mu.
func (d *Dispatcher) expireSessions(now time.Time) {
	for _, s := range d.sessions {
		if now.Sub(s.heard) > silenceLimit(d.settings.heartbeat) {
			s.end(errSilent)
		}
	}
}

// updateSettings loads the agent settings from the state and sends changes to the agents. The
// caller must hold d.mu.
func (d *Dispatcher) updateSettings(view *store.View, members []store.Member) {
	var addresses []string
	for _, member := range members {
		if member.Address != "" {
			addresses = append(addresses, member.Address)
		}
	}
	slices.Sort(addresses)
	if !slices.Equal(addresses, d.settings.managers) {
		d.settings.managers = addresses
		for _, s := range d.sessions {
			s.managers = addresses
			s.notify()
		}
	}

	cluster, known := view.Cluster()
	if !known || cluster.Version == d.settings.version {
		return
	}
	d.settings.version, d.settings.cluster = cluster.Version, cluster.ID
	if d.config.Heartbeat == 0 && cluster.Settings.Heartbeat > 0 {
		d.settings.heartbeat = max(cluster.Settings.Heartbeat, leastHeartbeat)
		if d.term != nil {
			d.term.presence.heartbeat = d.settings.heartbeat
		}
		d.announceInterval()
	}
	d.settings.issuer = identity.IssuerOf(cluster.Authority)
	for _, s := range d.sessions {
		if node, known := view.Node(s.node); known {
			s.checkCertificate(node, d.settings.issuer)
		}
	}
}

// maxConcurrentStateWrites limits the number of node state changes that are proposed concurrently.
const maxConcurrentStateWrites = 64

// proposeStates writes the node state transitions that the leader detects. Writes are canceled when
// the term ends, so that a stale transition cannot reach the log through the next leader.
func (d *Dispatcher) proposeStates(ctx context.Context) error {
	for {
		d.mu.Lock()
		t := d.term
		d.mu.Unlock()
		if t == nil {
			if err := sleep.For(ctx, d.heartbeat()/8); err != nil {
				return err
			}
			continue
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-t.done:
		case <-t.pending:
			d.writeStates(ctx, t)
		}
	}
}

// writeStates proposes the pending transitions of t.
func (d *Dispatcher) writeStates(ctx context.Context, t *term) {
	ctx, cancel := context.WithTimeout(ctx, leaderContactTimeout)
	defer cancel()
	go func() {
		select {
		case <-t.done:
			cancel()
		case <-ctx.Done():
		}
	}()
	d.mu.Lock()
	transitions := t.transitions
	t.transitions = nil
	d.mu.Unlock()

	view := d.config.Store.View()
	var group errgroup.Group
	group.SetLimit(maxConcurrentStateWrites)
	for id, state := range transitions {
		node, known := view.Node(id)
		if !known || node.State == state {
			continue
		}
		group.Go(func() error {
			d.log.Info("node state changed", "node", id, "state", state)
			if err := d.admission.putNode(ctx, swarm.Node{ID: id, State: state}); err != nil && ctx.Err() == nil {
				d.log.Error("failed to write node state; will retry", "node", id, "err", err)
			}
			return nil
		})
	}
	_ = group.Wait() // the goroutines never return an error
}
