package manager

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/manager/internal/joint"
	"github.com/gitswarm/gitswarm/manager/internal/logsearch"
	"github.com/gitswarm/gitswarm/manager/internal/revisions"
	"github.com/gitswarm/gitswarm/manager/internal/traffic"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/manager/turns"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// An advancer runs the reconcile loop, which moves each stack's tasks toward its accepted revision
// one step at a time. Like the accepter, it lives for one leader term.
type advancer struct {
	*renderer
	queue      *turns.Queue
	traffic    *traffic.Collector
	responses  *traffic.Observer
	copies     *hostCopies
	buckets    *bucketReads
	upgrades   upgradeStarts
	unreported map[swarm.StackName]time.Time // when each stack went down or recovered; the entry is removed once an event reports it

	storesSlots bool // all managers support swarm.ReplicaLevel
}

// saturationRecheck is how often the leader checks whether the rollouts that delay others are stuck.
const saturationRecheck = 2 * time.Second

func newAdvancer(renderer *renderer) *advancer {
	queue := turns.New()
	queue.Saturated = renderer.placer.Saturated
	return &advancer{
		renderer: renderer, queue: queue, traffic: traffic.NewCollector(), unreported: make(map[swarm.StackName]time.Time),
		buckets: &bucketReads{byStack: map[swarm.StackName]*bucketRead{}},
		copies:  &hostCopies{byStack: map[swarm.StackName]*hostCopy{}}, responses: traffic.NewObserver(renderer.agents.routes, renderer.store.Now),
	}
}

// follow reconciles every stack that a Raft log entry changed or whose deadline has passed. Stacks
// that are waiting for capacity are requeued when some may have been freed.
func (a *advancer) follow(ctx context.Context) error {
	defer a.updates.gate.Wait()
	defer a.copies.running.Wait()
	defer a.upgrades.running.Wait()
	defer a.buckets.running.Wait()
	defer a.responses.Close()
	a.storesSlots = a.store.Speaks(swarm.ReplicaLevel)
	return controller.Run(ctx, a.log, controller.Controller{Name: "stacks", Store: a.store, Reconcile: a.reconcile})
}

// reconcile is one pass over the queue, which has its own deadlines because it orders and batches stacks.
func (a *advancer) reconcile(ctx context.Context, r controller.Request) (requeueAt time.Time, _ error) {
	if !a.storesSlots && a.store.Speaks(swarm.ReplicaLevel) { // the last manager was upgraded
		a.storesSlots, r.Changes.Everything = true, true
	}
	saturated := a.placer.Saturated()
	for _, batch := range a.queue.Next(a.store.View(), r.Changes, a.store.Now()) {
		if a.queue.OnlyWaits(batch[0]) && a.placer.Queued(batch[0]) {
			continue // skipping keeps a long queue cheap
		}
		if err := a.advanceAll(ctx, batch); err != nil {
			return requeueAt, err
		}
	}
	controller.Report(ctx, "unused networks", a.dropUnusedNetworks(ctx)) // the next pass retries
	requeueAt, _ = a.queue.Deadlines.Next()
	if recheck := a.store.Now().Add(saturationRecheck); saturated && (requeueAt.IsZero() || recheck.Before(requeueAt)) {
		requeueAt = recheck
	}
	if a.queue.Unfinished() {
		requeueAt = a.store.Now()
	}
	return requeueAt, nil
}

// advanceAll advances each stack in the batch by one step. The stacks of a batch do not compete for
// resources, so they run concurrently and share Raft log writes. It fails only if ctx is done.
func (a *advancer) advanceAll(ctx context.Context, batch []swarm.StackName) error {
	a.allocating.Lock()
	view := a.store.View()
	if len(batch) > 1 { // only stacks being removed share a batch; one that was added back is requeued separately
		batch = slices.DeleteFunc(batch, func(name swarm.StackName) bool {
			record, _ := view.Stack(name)
			return !record.Leaves()
		})
	}
	requeueAt, errs := make([]time.Time, len(batch)), make([]error, len(batch))
	var group sync.WaitGroup
	for i, name := range batch {
		group.Go(func() { requeueAt[i], errs[i] = a.advance(ctx, view, name) })
	}
	group.Wait()
	a.allocating.Unlock()

	for i, name := range batch {
		if delay := controller.Report(ctx, string(name), errs[i]); ctx.Err() != nil {
			return ctx.Err()
		} else if delay > 0 {
			requeueAt[i] = a.store.Now().Add(delay)
		}
		record, _ := a.store.View().Stack(name)
		a.traffic.Track(name, record)
		a.queue.NoteStep(a.store.View(), name, requeueAt[i], a.dependsOnAllNodes(ctx, name))
		if a.placer.Lacks(name) { // the current holder may release what the stack lacks
			a.queue.Deadlines.SetIfEarlier(name, a.store.Now().Add(controller.MaxBackoff))
		}
	}
	return nil
}

// addObstacles keeps a rollout from beginning while another stack still writes its data, or if a grant
// that it needs was revoked after it was admitted.
func (a *advancer) addObstacles(ctx context.Context, view *store.View, stack *reconciler.View) error {
	record := stack.Record
	if stack.Accepted == nil {
		return nil
	}
	if err := a.noteRevoked(ctx, view, stack); err != nil || !mayBegin(record) {
		return err
	}
	reasons, err := a.formerWriters(ctx, view, *stack)
	if err != nil {
		return err
	}
	if record.Preview != nil {
		if reason, err := a.awaitedData(ctx, view, *stack); reason != "" || err != nil {
			stack.Obstacles = []string{reason}
			return err
		}
	}
	stack.Obstacles, stack.Barred = append(reasons, stack.Obstacles...), len(reasons) > 0
	// A source judges only its newest commit again when a grant changes.
	judgedBySource := record.Problem == nil && record.Rollout.Phase != swarm.PhaseWaiting
	returns := record.Accepted.Content == record.Healthy.Content
	if judgedBySource || returns || revisions.Base(record).Content != record.Accepted.Content {
		return nil
	}
	c := &candidate{record: record, head: record.Accepted, stack: stack.Accepted, accepted: stack.Accepted, healthy: stack.Healthy, changes: true}
	violations, err := a.storedViolations(ctx, view, c)
	for _, f := range violations {
		stack.Obstacles, stack.Barred = append(stack.Obstacles, f.Text), true
	}
	return err
}

// mayBegin reports whether a stack's next step may begin to roll out its accepted revision, or retry it.
func mayBegin(record swarm.StackRecord) bool {
	paused := record.Rollout.Phase == swarm.PhasePaused && record.Accepted.Content != record.Healthy.Content
	failed := paused || record.Rollout.Phase == swarm.PhaseFailed || record.Rollout.Phase == swarm.PhaseRolledBack
	quarantined := slices.ContainsFunc(record.Quarantine, func(q swarm.Quarantined) bool { return q.Content == record.Accepted.Content })
	return placement.RolloutPending(record) || failed && !quarantined
}

// noteRevoked fills in View.Revoked, if a canary may start the stopped replicas of the healthy revision.
func (a *advancer) noteRevoked(ctx context.Context, view *store.View, stack *reconciler.View) error {
	record := stack.Record
	if record.Stop.At.IsZero() || stack.Healthy == nil || record.Healthy.Content == record.Accepted.Content {
		return nil
	}
	c := &candidate{record: record, head: record.Healthy, stack: stack.Healthy}
	for _, service := range stack.Accepted.Services {
		if service.Canary.Weight > 0 {
			c.starts = append(c.starts, service.Name)
		}
	}
	if len(c.starts) == 0 {
		return nil
	}
	violations, err := a.storedViolations(ctx, view, c)
	for _, f := range violations {
		stack.Revoked = append(stack.Revoked, f.Service)
	}
	return err
}

// assignResources turns a reconciler decision into a store command. It allocates the stack's
// networks and endpoints, assigns a node and addresses to each new task, and retries scheduling of
// unplaced tasks.
func (a *advancer) assignResources(ctx context.Context, view *store.View, stackView reconciler.View, decision swarm.Decision) (store.Decide, error) {
	decide := store.Decide{Decision: decision, Volumes: a.placer.AdoptSlots(view, stackView)}
	if a.store.Speaks(swarm.ChangeLevel) {
		decide.HostDirectories = a.placer.ClaimDirectories(view, stackView)
	}
	if stackView.Record.Leaves() && stackView.Handovers.Peer == "" {
		a.placer.ReleaseSharedDomains(view, stackView, &decide)
		keepJointRecord(view, &decide)
		return decide, nil
	}
	if len(stackView.Handovers.Displaced) > 0 { // cron jobs and one-off commands may write the data too
		_, runs := swarm.SplitRuns(view.Tasks(decision.Stack))
		clearRuns(view, &decide.Decision, slices.DeleteFunc(runs, swarm.Task.IsPreStart))
	}
	decide.EndScale = endedScales(stackView, decision)
	if decision.Ended != nil && a.store.Speaks(swarm.ChangeLevel) {
		decide.Evict = revisions.Redundant(stackView.Record.History)
	}
	if err := a.storePartialRollback(ctx, &decide); err != nil {
		return decide, err
	}
	if joint.IsWithdrawn(stackView.Record) { // the giver needs the ports and networks of the failed revision back
		stackView.Accepted = stackView.Healthy
	}
	a.placer.Assign(view, stackView, &decide)
	a.noteServiceRenames(ctx, stackView, &decide)
	return decide, nil
}

// noteServiceRenames adds the renames of a rollout that the decision begins. The previous rollout counts
// too if it failed, because its services may have written logs.
func (a *advancer) noteServiceRenames(ctx context.Context, stack reconciler.View, decide *store.Decide) {
	last, next := stack.Record.Rollout, decide.Decision.Rollout
	if next == nil || next.ID == last.ID || !a.store.Speaks(swarm.ConditionsLevel) {
		return
	}
	decide.ServiceRenames = logsearch.Renames(stack.Healthy, stack.Accepted)
	if last.To.Content != stack.Record.Healthy.Content {
		failed, _ := a.content(ctx, last.To.Content) // a lost blob must not hold up a rollout
		decide.ServiceRenames = append(decide.ServiceRenames, logsearch.Renames(failed, stack.Accepted)...)
	}
}

// storePartialRollback stores the stack definition that results from a partial rollback. That
// definition is a mix of two revisions.
func (a *advancer) storePartialRollback(ctx context.Context, decide *store.Decide) error {
	settle := decide.Decision.Settle
	if settle == nil || decide.Decision.Healthy == nil {
		return nil
	}
	content, err := a.put(ctx, settle)
	if err != nil {
		return err
	}
	healthy := *decide.Decision.Healthy
	healthy.Content = content
	decide.Decision.Healthy, decide.Decision.Settle = &healthy, nil
	return nil
}

// isNoop reports whether proposing d would change nothing.
func isNoop(d store.Decide) bool {
	keepsNetworks := len(d.Networks)+len(d.DropNetworks) == 0
	keepsEndpoints := len(d.Endpoints)+len(d.DropEndpoints)+len(d.Givers) == 0
	keepsData := len(d.Volumes) == 0 && d.HostDirectories.Empty()
	return d.Decision.Empty() && keepsNetworks && keepsEndpoints && keepsData
}

// dependsOnAllNodes reports whether a change to any node can affect the stack. That is the case if
// the stack has a global service or uses automatic rebalancing.
func (a *advancer) dependsOnAllNodes(ctx context.Context, name swarm.StackName) bool {
	record, _ := a.store.View().Stack(name)
	if record.Rebalance {
		return true
	}
	for _, digest := range []swarm.Digest{record.Accepted.Content, record.Healthy.Content} {
		stack, err := a.content(ctx, digest)
		switch {
		case err != nil: // retried on the stack's next step
			return true
		case stack == nil:
			continue
		case rebalances(stack), slices.ContainsFunc(stack.Services, func(s swarm.Service) bool { return s.Mode.PerNode() }):
			return true
		}
	}
	return false
}
