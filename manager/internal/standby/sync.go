package standby

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/backoff"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// maxSeeding limits the syncs that copy whole volumes at the same time.
const maxSeeding = 4

var errNotNow = errors.New("the volume is being moved, restored or failed over, or its node is not ready; see `gitswarm volume ls`")

// settleTimeout is how long SyncNow waits for a volume that cannot be synced yet, such as a new one.
const settleTimeout = 10 * time.Second

// SyncNow syncs a volume's group and waits for the result. The copy then has every write from before
// the call.
func (c *Controller) SyncNow(ctx context.Context, volume swarm.KeptVolume) error {
	for deadline := time.Now().Add(settleTimeout); ; {
		err := c.requestSync(ctx, volume)
		if err == nil {
			return nil
		}
		view := c.Store.View()
		if !errors.Is(err, errNotNow) || isLost(view, volume.Node) || time.Now().After(deadline) || sleep.For(ctx, failoverRetry) != nil {
			return errors.New(describe(view, err))
		}
	}
}

func (c *Controller) requestSync(ctx context.Context, volume swarm.KeptVolume) error {
	result := make(chan error, 1)
	err := c.inLoop(ctx, func() {
		g := c.index.mounts.groupOf(c.Store.View(), volume)
		if g.Policy.Interval == 0 {
			result <- errors.New("no service that uses this copy has a standby policy; add `x-gitswarm: {standby: {interval: 1m}}` to the service")
			return
		}
		state := c.stateOf(g.key())
		state.waiters = append(state.waiters, result)
	})
	if err != nil {
		return err
	}
	select {
	case err := <-result:
		return err
	case <-c.stopped:
		return errStopped
	case <-ctx.Done():
		return ctx.Err()
	}
}

// syncDue returns when to start the next sync, so that it completes before the copy is older than
// the interval.
func (s *groupState) syncDue(view *store.View, g Group) time.Time {
	interval, standby, taken := g.Policy.Interval, g.standby(), g.taken()
	switch {
	case failureOf(s.err) == swarm.SyncPauseTooLong && s.failures > 0 && !s.final: // each attempt freezes the service
		return s.ended.Add(backoff.Delay(interval/4, interval, s.failures-1))
	case s.failures > 0:
		return s.ended.Add(backoff.Delay(minRetryDelay, min(interval, maxRetryDelay), s.failures-1))
	case s.final, taken.IsZero() || g.faulty() || g.any(swarm.KeptVolume.StandbyOutdated) || standby.Policy != g.Policy || standby.Waiting != "":
		return s.ended.Add(minRetryDelay)
	}
	due := s.nextRoutineSync(taken, interval)
	if node, _ := view.Node(standby.Node); !placement.TakesTasks(node) || standby.Problem != "" { // look for a better node
		return earlier(due, s.ended.Add(maxRetryDelay))
	}
	return due
}

// nextRoutineSync leaves time for a sync that is slower than the last one. If syncs take longer than
// the interval, there is still a break between them.
func (s *groupState) nextRoutineSync(taken time.Time, interval time.Duration) time.Time {
	slack := interval / 10
	return later(taken.Add(interval-slack-s.took*3/2), s.ended.Add(slack))
}

// failureOf returns the kind of a sync's failure, or "".
func failureOf(err error) swarm.SyncFailure {
	if failed, ok := errors.AsType[*swarm.SyncError](err); ok {
		return failed.Failure
	}
	return ""
}

// sync brings the group's copy up to date and records the result.
func (c *Controller) sync(ctx context.Context, g Group, m *memory) error {
	to, warning, err := c.choose(ctx, g, m)
	if err != nil {
		return c.recordFailure(ctx, g, time.Time{}, err)
	}
	// Naming the node first keeps the sweeper away from the partial copy.
	err = c.record(ctx, g, func(_ swarm.KeptVolume, s *swarm.StandbyCopy) {
		if s.Next, s.Waiting = "", ""; !s.Usable() {
			s.Node = to
		} else if s.Node != to {
			s.Next = to
		}
	})
	if err != nil {
		return err
	}

	began := c.Store.Now()
	quiet := !c.writtenSince(c.Store.View(), g, began)
	c.pullImages(ctx, to, g.Services)
	result, err := c.transfer(ctx, g, to)
	if err != nil {
		m.noteFailure(to, err)
		if kind := failureOf(err); m.streak == 1 && kind != swarm.SyncNoSpace && kind != swarm.SyncPauseTooLong {
			return err // a restart of either node fails one sync, and the retry follows at once
		}
		return c.recordFailure(ctx, g, began, err)
	}
	delete(m.failed, to)
	m.streak = 0
	if err := c.images.result(ctx, to, g.Services); err != nil && warning == "" {
		warning = fmt.Sprintf("a failover to %s would depend on the registry: %s", hostname(c.Store.View(), to), describe(c.Store.View(), err))
	}
	complete := quiet && !c.writtenSince(c.Store.View(), g, began) && c.Store.Speaks(swarm.EpochLevel)
	if err := c.rememberReplaced(ctx, g, to); err != nil {
		return err
	}
	return c.record(ctx, g, func(v swarm.KeptVolume, s *swarm.StandbyCopy) {
		*s = swarm.StandbyCopy{
			Node: to, Taken: result.Taken, Sent: result.Sent, Pause: result.Pause, Relayed: result.Relayed,
			Attempted: began, Problem: warning, Stamp: v.Stamp, Policy: g.Policy, Complete: complete,
		}
	})
}

// rememberReplaced keeps the copies of a standby node that is down on the list when another node takes its role.
// They can then be chosen as soon as it returns, which is before the sweeper has looked at its disk.
func (c *Controller) rememberReplaced(ctx context.Context, g Group, to swarm.NodeID) error {
	for _, v := range g.Volumes {
		old := v.Standby
		if !old.Usable() || old.Node == to || !isLost(c.Store.View(), old.Node) || !c.Store.Speaks(swarm.ChangeLevel) {
			continue
		}
		earlier := swarm.StandbyCopy{Node: old.Node, Taken: old.Taken, Stamp: old.Stamp}
		if err := c.propose(ctx, store.UpdateStandby{Node: v.Node, Volumes: []swarm.VolumeID{v.ID}, Earlier: &earlier}); err != nil {
			return err
		}
	}
	return nil
}

// recordFailure records why a sync failed, and returns that error.
func (c *Controller) recordFailure(ctx context.Context, g Group, attempted time.Time, err error) error {
	if ctx.Err() != nil {
		return err
	}
	problem := describe(c.Store.View(), err)
	return errors.Join(err, c.record(ctx, g, func(_ swarm.KeptVolume, s *swarm.StandbyCopy) {
		s.Problem, s.Attempted, s.Waiting = problem, later(s.Attempted, attempted), ""
	}))
}

func (c *Controller) transfer(ctx context.Context, g Group, to swarm.NodeID) (swarm.SyncResult, error) {
	complete, err := c.prepare(ctx, g, to)
	if err != nil {
		return swarm.SyncResult{}, err
	}
	if !complete {
		select {
		case c.seeding <- struct{}{}:
			defer func() { <-c.seeding }()
		case <-ctx.Done():
			return swarm.SyncResult{}, ctx.Err()
		}
	}
	request := swarm.VolumeSync{Volumes: g.IDs(), From: g.Node, To: to, Mode: swarm.SyncConsistent, MaxPause: g.Policy.MaxPause}
	return c.Agents.SyncVolumes(ctx, request, nil)
}

// prepare makes sure that a sync to a node destroys nothing, and that the records claim no copy that
// the node lacks. It reports whether the node has a usable copy of every volume.
func (c *Controller) prepare(ctx context.Context, g Group, to swarm.NodeID) (complete bool, err error) {
	copies, err := c.inspect(ctx, to, g.IDs())
	if err != nil {
		return false, err
	}
	var present []swarm.VolumeID
	for _, found := range copies {
		v := g.Volumes[max(slices.Index(g.IDs(), found.Volume), 0)]
		switch {
		case found.Promoted:
			err = c.discardPromoted(ctx, to, found)
		case found.Taken.IsZero():
		case isCopyOf(found, to, v):
			present = append(present, v.ID)
		default:
			err = c.retire(ctx, to, v.ID)
		}
		if err != nil {
			return false, err
		}
	}
	return len(present) == len(g.Volumes), c.record(ctx, g, func(v swarm.KeptVolume, s *swarm.StandbyCopy) {
		if s.Node == to && !slices.Contains(present, v.ID) {
			s.Taken = time.Time{}
		}
	})
}

// isCopyOf reports whether a volume has all the data of a copy on the given node, or data that the
// user chose in its place. Otherwise the volume was released or replaced, and the copy may be the
// only one of its data.
func isCopyOf(found swarm.StandbyInfo, node swarm.NodeID, v swarm.KeptVolume) bool {
	if found.From != v.Node && found.Stamp.Supersedes(v.Stamp) { // the volume's record is from an old cluster backup
		return false
	}
	current := found.From == v.Node && found.Stamp.Generation >= v.Stamp.Generation
	return found.Stamp.UID == v.Stamp.UID && (current || v.Standby.Node == node && v.Standby.Usable())
}

// discardPromoted sets aside the files that an abandoned failover left in place of a copy.
func (c *Controller) discardPromoted(ctx context.Context, node swarm.NodeID, found swarm.StandbyInfo) error {
	err := c.propose(ctx, store.UpdateStandby{Node: node, Volumes: []swarm.VolumeID{found.Volume}, Discard: &store.DiscardFiles{Aside: true}})
	if errors.Is(err, store.ErrStale) { // there are none
		return nil
	}
	return err
}

// retire makes a node set a copy aside, and announces that.
func (c *Controller) retire(ctx context.Context, node swarm.NodeID, id swarm.VolumeID) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if err := c.Agents.RetireStandby(ctx, node, []swarm.VolumeID{id}); err != nil {
		return err
	}
	return c.propose(ctx, store.UpdateStandby{Node: node, Volumes: []swarm.VolumeID{id}, Retired: true})
}
