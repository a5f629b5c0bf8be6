// Package standby keeps a copy of volumes on a second node, and fails over to that copy when the
// first node is lost. It decides when and where to sync; the nodes transfer the files themselves, and
// package leases fences the old writer. It does not start tasks: the scheduler places them where
// their volumes are. DESIGN.md gives the reasons.
package standby

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/internal/util/backoff"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	stepSpacing   = 50 * time.Millisecond // changes within this time share a step
	minRetryDelay = time.Second
	maxRetryDelay = time.Minute
	callTimeout   = 30 * time.Second // for requests to a node that transfer no files
)

// Agents is the interface to the nodes' daemons.
type Agents interface {
	MeasureVolume(ctx context.Context, node swarm.NodeID, volume swarm.VolumeID) (size, free int64, err error)
	SyncVolumes(ctx context.Context, request swarm.VolumeSync, progress func(swarm.SyncProgress)) (swarm.SyncResult, error)
	InspectStandby(ctx context.Context, node swarm.NodeID, volumes []swarm.VolumeID) ([]swarm.StandbyInfo, error)
	PromoteStandby(ctx context.Context, node swarm.NodeID, volumes []swarm.VolumeID, notBefore time.Time) ([]swarm.StandbyInfo, error)
	RemoveStandby(ctx context.Context, node swarm.NodeID, volumes []swarm.VolumeID) error
	RetireStandby(ctx context.Context, node swarm.NodeID, volumes []swarm.VolumeID) error
	Fence(ctx context.Context, node swarm.NodeID, commit func(lastWrite time.Time, term uint64) error) error
}

// ContentFunc returns the rendered stack with the given digest, or nil if the digest is empty.
type ContentFunc func(context.Context, swarm.Digest) (*swarm.Stack, error)

// Config holds the dependencies of a Controller. All fields are required.
type Config struct {
	Store   *store.Store
	Agents  Agents
	Content ContentFunc
	Log     *slog.Logger

	// Users returns the live tasks on a node that mount any of the volumes.
	Users func(*store.View, swarm.NodeID, []swarm.VolumeID) []swarm.Task
	// Writes reports whether a task mounts any of the volumes for writing.
	Writes func(*store.View, swarm.Task, []swarm.VolumeID) bool
	// Spec returns the spec that a task runs with.
	Spec func(context.Context, swarm.Task) (swarm.TaskSpec, error)
	// Unsuited explains why the group's services could not run on a node, or returns "".
	Unsuited func(context.Context, *store.View, Group, swarm.NodeID) (string, error)
	// Pull pulls the image of a service on a node.
	Pull func(context.Context, swarm.NodeID, swarm.Service) error
}

// A Controller maintains the standby copies of a cluster. It lives for one leader term.
type Controller struct {
	Config
	images  imagePuller
	sweeper sweeper
	seeding chan struct{} // semaphore for syncs that copy everything
	calls   chan controller.Call
	stopped chan struct{}
	jobs    sync.WaitGroup

	// The remaining fields belong to the loop.
	index    index
	recorded map[swarm.VolumeID]bool // volumes that may have standby state in their records
	groups   map[string]*groupState  // keyed by Group.key
}

// New returns a Controller.
func New(config Config) *Controller {
	return &Controller{
		Config: config, seeding: make(chan struct{}, maxSeeding), calls: make(chan controller.Call), stopped: make(chan struct{}),
		index:    index{stacks: make(map[swarm.StackName]indexedStack), unread: make(map[swarm.StackName]bool)},
		recorded: make(map[swarm.VolumeID]bool), groups: make(map[string]*groupState),
	}
}

// An action is what a group needs next.
type action int

const (
	actionNone     action = iota
	actionSync            // keep the copy up to date
	actionReopen          // a writer has started: record that the copy is no longer complete
	actionRelease         // give up a copy that no policy asks for
	actionDecide          // the volumes' node is lost: start an automatic failover, or say why not
	actionFailOver        // carry out the failover in progress
)

// groupState is what the loop remembers about a group. A new leader works without it.
type groupState struct {
	action   action
	cancel   context.CancelFunc // non-nil while a job runs
	ended    time.Time          // of the last job for this action
	took     time.Duration
	final    bool  // the writers have stopped, and the copy is not complete yet
	failures int   // consecutive
	err      error // of the last job

	waiters []chan error // for the result of the next sync
	memory  memory       // belongs to the running job
}

// memory is carried from one job of a group to the next.
type memory struct {
	failed     map[swarm.NodeID]int // consecutive failed syncs to each node
	streak     int                  // consecutive failed syncs to any node
	refused    refusal              // the last automatic failover that would have lost too much
	unanswered int                  // consecutive attempts to plan a failover that failed for a passing reason
}

// Run maintains the copies until ctx is done.
func (c *Controller) Run(ctx context.Context) error {
	defer c.jobs.Wait()
	defer close(c.stopped)
	return controller.Run(ctx, c.Log, c.sweepController(),
		controller.Controller{Name: "standby", Store: c.Store, Debounce: stepSpacing, Calls: c.calls, Reconcile: c.step})
}

var errStopped = errors.New("this manager is no longer the leader; try again")

// inLoop runs a function on the loop's goroutine.
func (c *Controller) inLoop(ctx context.Context, call func()) error {
	done := make(chan struct{})
	select {
	case c.calls <- func(context.Context) string { call(); close(done); return controller.All }:
		<-done
		return nil
	case <-c.stopped:
		return errStopped
	case <-ctx.Done():
		return ctx.Err()
	}
}

// GroupOf returns the group of a volume.
func (c *Controller) GroupOf(ctx context.Context, volume swarm.KeptVolume) (g Group, err error) {
	err = c.inLoop(ctx, func() { g = c.index.mounts.groupOf(c.Store.View(), volume) })
	return g, err
}

// step starts and cancels jobs without blocking. It returns when the next job is due, or zero.
func (c *Controller) step(ctx context.Context, r controller.Request) (next time.Time, err error) {
	view, now := c.Store.View(), c.Store.Now()
	err = c.index.update(ctx, view, r.Changes, c.Content) // the other groups go on
	groups := c.findGroups(view, r.Changes.Everything)
	c.sweeper.observe(view, groups, len(c.index.unread) > 0)
	for key, state := range c.groups {
		if _, exists := groups[key]; !exists {
			state.change(actionNone)
			delete(c.groups, key)
		}
	}
	for key, g := range groups {
		state := c.stateOf(key)
		state.change(c.actionFor(view, g))
		state.setFinal(state.action == actionSync && c.needsFinalSync(view, g))
		if state.action == actionNone || state.cancel != nil {
			continue
		}
		if at := state.due(view, g); !at.After(now) {
			c.start(ctx, g, state)
		} else if next.IsZero() || at.Before(next) {
			next = at
		}
	}
	return next, err
}

func (c *Controller) stateOf(key string) *groupState {
	if c.groups[key] == nil {
		c.groups[key] = &groupState{memory: memory{failed: make(map[swarm.NodeID]int)}}
	}
	return c.groups[key]
}

// findGroups returns the groups that have a standby copy or should have one, by key.
func (c *Controller) findGroups(view *store.View, scan bool) map[string]Group {
	if scan {
		for _, v := range view.Volumes() {
			if hasState(v) {
				c.recorded[v.ID] = true
			}
		}
	}
	for _, id := range c.index.wanted {
		c.recorded[id] = true
	}
	groups := make(map[string]Group)
	for id := range c.recorded {
		kept, _ := placement.VolumesNamed(view, id)
		delete(c.recorded, id)
		for _, v := range kept {
			if g := c.index.mounts.groupOf(view, v); g.Policy.Interval != 0 || g.any(hasState) {
				groups[g.key()] = g
			}
		}
	}
	for _, g := range groups {
		for _, v := range g.Volumes {
			c.recorded[v.ID] = true
		}
	}
	return groups
}

func hasState(v swarm.KeptVolume) bool { return v.Current() && v.Standby != swarm.StandbyCopy{} }

func (c *Controller) actionFor(view *store.View, g Group) action {
	node, _ := view.Node(g.Node)
	switch {
	case g.heldBy(view, ownership.Failover):
		return actionFailOver
	case g.any(swarm.KeptVolume.StandbyComplete) && !c.complete(view, g):
		return actionReopen
	case g.heldBy(view, ownership.Move), !c.Store.Speaks(swarm.RecoveryLevel):
		return actionNone
	case isLost(view, g.Node) && g.Policy.MaxDataLoss != 0:
		return actionDecide
	case node.State != swarm.NodeReady || node.AwaitsVolumeReport():
		return actionNone
	case g.Policy.Interval == 0 && (g.faulty() || len(c.index.unread) > 0):
		return actionNone // the copy may be all that is left, or may still be wanted
	case g.Policy.Interval == 0:
		return actionRelease
	case isChanging(view, g):
		return actionNone
	}
	return actionSync
}

// isChanging reports whether the files of a volume are being replaced, or are not yet known to be
// the expected ones.
func isChanging(view *store.View, g Group) bool {
	if restore, found := g.restoring(view); found && restore.Phase != swarm.RestorePreparing {
		return true
	}
	return !g.faulty() && g.any(func(v swarm.KeptVolume) bool { return v.Stamp.UID == "" || v.StampState == swarm.StampNew })
}

// change cancels the running job if the group needs something else now.
func (s *groupState) change(to action) {
	if to != actionSync {
		for _, waiter := range s.waiters {
			waiter <- errNotNow
		}
		s.waiters = nil
	}
	if s.action == to {
		return
	}
	if s.cancel != nil {
		s.cancel()
	}
	if s.action == actionFailOver && to == actionDecide { // abandoned: do not start over at once
		s.action, s.failures = to, s.failures+1
		return
	}
	s.action, s.ended, s.failures = to, time.Time{}, 0
}

// setFinal skips the backoff when the writers stop. They may be why syncs failed, and the node may be
// about to go down.
func (s *groupState) setFinal(final bool) {
	if final && !s.final {
		s.ended, s.failures = time.Time{}, 0
	}
	s.final = final
}

// due returns when the next job starts.
func (s *groupState) due(view *store.View, g Group) time.Time {
	switch {
	case len(s.waiters) > 0:
		return time.Time{}
	case s.action == actionSync:
		return s.syncDue(view, g)
	}
	return s.ended.Add(backoff.Delay(minRetryDelay, maxRetryDelay, s.failures))
}

func (c *Controller) start(ctx context.Context, g Group, state *groupState) {
	jobCtx, cancel := context.WithCancel(ctx)
	action, waiters, logged, began := state.action, state.waiters, fmt.Sprint(state.err), c.Store.Now()
	state.cancel, state.waiters = cancel, nil
	c.jobs.Go(func() {
		defer cancel()
		err := c.run(jobCtx, action, g, &state.memory)
		if err != nil && jobCtx.Err() != nil {
			err = errNotNow
		} else if err != nil && err.Error() != logged && !errors.Is(err, store.ErrStale) && !errors.Is(err, store.ErrNotLeader) {
			c.Log.Warn("standby operation failed; retrying", "volume", g.Volumes[0].ID, "err", err)
		}
		for _, waiter := range waiters {
			waiter <- err
		}
		_ = c.inLoop(ctx, func() { state.finish(action, began, c.Store.Now(), err) }) // fails only when the term ends
	})
}

func (s *groupState) finish(done action, began, now time.Time, err error) {
	s.cancel = nil
	if done != s.action && done != actionFailOver {
		return
	}
	s.ended, s.took, s.err = now, now.Sub(began), err
	if err != nil {
		s.failures++
	} else if done != actionFailOver {
		s.failures = 0
	}
}

func (c *Controller) run(ctx context.Context, do action, g Group, m *memory) error {
	switch do {
	case actionSync:
		return c.sync(ctx, g, m)
	case actionReopen:
		return c.record(ctx, g, func(_ swarm.KeptVolume, s *swarm.StandbyCopy) { s.Complete = false })
	case actionDecide:
		return c.decide(ctx, g, m)
	case actionFailOver:
		return c.failOver(ctx, g, m)
	}
	return c.record(ctx, g, func(v swarm.KeptVolume, s *swarm.StandbyCopy) { *s = swarm.StandbyCopy{} })
}

// record changes the standby state of each of the group's volumes, unless that changes nothing. The
// function receives a volume as it was when the job started, and the state as it is now.
func (c *Controller) record(ctx context.Context, g Group, change func(swarm.KeptVolume, *swarm.StandbyCopy)) error {
	view := c.Store.View()
	update, changed := store.UpdateStandby{Node: g.Node, Volumes: g.IDs()}, false
	for _, v := range g.Volumes {
		now, _ := volumeOn(view, v.ID, g.Node)
		next := now.Standby
		next.Policy = g.Policy
		change(v, &next)
		update.Copies, changed = append(update.Copies, next), changed || next != now.Standby
	}
	if !changed {
		return nil
	}
	return c.propose(ctx, update)
}

func (c *Controller) propose(ctx context.Context, update store.UpdateStandby) error {
	_, err := c.Store.Propose(ctx, store.Command{UpdateStandby: &update})
	return err
}

func (c *Controller) inspect(ctx context.Context, node swarm.NodeID, volumes []swarm.VolumeID) ([]swarm.StandbyInfo, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return c.Agents.InspectStandby(ctx, node, volumes)
}
