package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/internal/singlewriter"
	"github.com/gitswarm/gitswarm/manager/internal/holds"
	"github.com/gitswarm/gitswarm/manager/internal/joint"
	"github.com/gitswarm/gitswarm/manager/internal/manual"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/internal/revisions"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/sources"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// jointContents are the revisions of a stack in a joint change. Any of them may be nil.
type jointContents struct {
	from    *swarm.Stack // before the change
	healthy *swarm.Stack
	base    *swarm.Stack // see revisions.Base
	next    *swarm.Stack // its newest commit, or the accepted one if that was refused
}

func (r *renderer) jointContents(ctx context.Context, record swarm.StackRecord) (c jointContents, err error) {
	load := func(content swarm.Digest) *swarm.Stack {
		stack, failure := r.content(ctx, content)
		err = errors.Join(err, failure)
		return stack
	}
	c.from, c.healthy = load(cmp.Or(record.Joint.From.Content, record.Healthy.Content)), load(record.Healthy.Content)
	if !record.Removing {
		c.base = load(revisions.Base(record).Content)
	}
	if !isLeaving(record) {
		c.next = load(cmp.Or(record.Head.Content, record.Accepted.Content))
	}
	return c, err
}

// hasCanary returns joint.Part.Canary.
func (c jointContents) hasCanary() bool {
	return c.next != nil && slices.ContainsFunc(c.next.Services, func(service swarm.Service) bool {
		old, existed := c.healthy.Service(service.Name)
		return existed && old.Spec != service.Spec && service.Canary.Weight > 0
	})
}

// joints follows the stacks that have a swarm.Joint during one leader term.
type joints struct {
	*renderer
	watches *sources.Watches
	stacks  map[swarm.StackName]uint64 // their versions

	// Pre-flight checks are repeated once per holdCheckInterval, not after every change to the store.
	preflights map[stackVersion]joint.Preflight
	checked    time.Time

	// stalled has the time since when each receiver has left a service down. Like every progress deadline,
	// it starts again with a new leader.
	stalled map[swarm.StackName]time.Time

	pulls   map[imageOnNode]*receiverPull // that the last round waited for
	pulling sync.WaitGroup
	pulled  controller.Signal
}

type stackVersion struct {
	name    swarm.StackName
	version uint64
}

// A jointRound is one evaluation of all joint changes. It implements joint.Cluster.
type jointRound struct {
	*joints
	ctx           context.Context
	view          *store.View
	contents      map[swarm.StackName]jointContents
	prospect      *placement.Prospect // built on first use
	stalledBefore map[swarm.StackName]time.Time
	pullsBefore   map[imageOnNode]*receiverPull
	dataNodes     map[string][]swarm.NodeID // built on first use
	err           error                     // voids the verdicts
}

// reconcile stores the progress of the joint changes, and returns the verdicts for the held stacks to follow.
func (j *joints) reconcile(ctx context.Context, changed []swarm.StackName, opens windowCache) (map[stackVersion]*joint.Verdict, error) {
	if now := j.store.Now(); now.Sub(j.checked).Abs() >= holdCheckInterval {
		j.preflights, j.checked = make(map[stackVersion]joint.Preflight), now
	}
	round := &jointRound{joints: j, ctx: ctx, view: j.store.View(), contents: make(map[swarm.StackName]jointContents)}
	round.stalledBefore, j.stalled = j.stalled, make(map[swarm.StackName]time.Time)
	round.pullsBefore, j.pulls = j.pulls, make(map[imageOnNode]*receiverPull)
	var parts []*joint.Part
	j.track(round.view, changed)
	for _, name := range slices.Sorted(maps.Keys(j.stacks)) {
		record, _ := round.view.Stack(name)
		parts = append(parts, round.part(record, opens))
	}
	verdicts := joint.Decide(parts, round)
	round.cancelUnusedPulls()
	if round.err != nil {
		return nil, fmt.Errorf("check changes across stacks: %w", round.err)
	}
	if updates := round.updates(parts, verdicts); len(updates) > 0 {
		err := j.propose(ctx, j.store.Recorded(store.Command{UpdateJoints: &store.UpdateJoints{Stacks: updates}}))
		if err != nil {
			return nil, err
		}
		j.renderReturned(ctx, updates)
	}
	byVersion := make(map[stackVersion]*joint.Verdict)
	for _, p := range parts {
		byVersion[stackVersion{p.Name, p.Version}] = verdicts[p.Name]
	}
	return byVersion, nil
}

// renderReturned gives the stacks that have rolled back the variables that were set during their move.
func (j *joints) renderReturned(ctx context.Context, updates []store.JointUpdate) {
	for _, u := range updates {
		if record, _ := j.store.View().Stack(u.Stack); u.Return != nil && record.VariablesPending {
			_ = j.watches.Retry(ctx, record.Source) // otherwise the next poll does it
		}
	}
}

// track updates the set of stacks. The view may be ahead of the changes, and a giver must never be judged
// without the other stacks of its commit, so all stacks are listed when one of the set has a new version.
func (j *joints) track(view *store.View, changed []swarm.StackName) {
	outdated := func(name swarm.StackName) bool {
		record, _ := view.Stack(name)
		version, tracked := j.stacks[name]
		return tracked != (len(record.Joint.Commits) > 0) || tracked && version != record.Version
	}
	if !slices.ContainsFunc(slices.AppendSeq(slices.Clip(changed), maps.Keys(j.stacks)), outdated) {
		return
	}
	clear(j.stacks)
	for record := range view.EachStack() {
		if len(record.Joint.Commits) > 0 {
			j.stacks[record.Name] = record.Version
		}
	}
}

func (r *jointRound) part(record swarm.StackRecord, opens windowCache) *joint.Part {
	if waitsBehindApply(record, record.Problem) {
		record.Head, record.Problem = record.Accepted, nil
	}
	c, err := r.jointContents(r.ctx, record)
	r.contents[record.Name], r.err = c, errors.Join(r.err, err)
	p := &joint.Part{
		StackRecord: record, Gives: joint.Given(c.from, c.next), Takes: joint.Taken(c.healthy, c.next),
		Runs: len(joint.Taken(c.healthy, c.base)) > 0 || !record.Rollout.Phase.Ended(),
		Idle: isIdle(r.view, record, c.healthy), Stopped: record.Accepted.Content == record.Healthy.Content,
		Canary: c.hasCanary(),
	}
	p.Gave = slices.ContainsFunc(joint.Given(c.from, c.base), func(item joint.Item) bool { return slices.Contains(p.Gives, item) })
	if record.Joint.Passive && record.Problem != nil && record.Problem.Kind == swarm.ProblemApproval {
		p.Retains = joint.Given(c.healthy, nil)
	}
	if record.Removing {
		peer, _ := r.view.Stack(record.Rollout.Handover.Peer)
		receiver, err := r.content(r.ctx, peer.Accepted.Content)
		r.err = errors.Join(r.err, err)
		p.Stopped = len(r.view.Tasks(record.Name)) == 0 || placement.HasMadeWay(r.view, record, c.healthy, receiver)
	}
	p.NoteLeftovers(c.healthy, r.view.Tasks(record.Name))
	if joint.Vacates(record) {
		p.Runs = slices.ContainsFunc(r.view.Tasks(record.Name), func(t swarm.Task) bool { return t.Status.State.Live() })
	}
	if record.Suspended != "" {
		r.noteUnserved(p)
	}
	if record.Joint.Passive && record.Rollout.Phase == swarm.PhaseRolledBack {
		p.Takes = nil // its removal is next, not the revision that failed
	}
	if record.Head.Content == "" && !record.Joint.Passive {
		p.Takes = append(p.Takes, joint.Item{Unknown: true})
	}
	if source, _ := r.view.Source(record.Source); record.Held() && !manual.Held(record) {
		rules := source.Status.Rules
		unheld := func(name swarm.StackName) (swarm.StackRecord, bool) {
			first, found := r.view.Stack(name)
			return first, found && !first.Held()
		}
		problem := holds.Environment{Rules: rules, Opens: opens.next(rules, r.now()), Stack: unheld}.Check(record.Name)
		p.Rules, p.After = cmp.Or(problem, &swarm.Problem{}).Hold, holds.Dependencies(rules, record.Name)
	}
	return p
}

// noteUnserved fills in Part.Unserved and Part.Pauses.
func (r *jointRound) noteUnserved(p *joint.Part) {
	accepted, err := r.content(r.ctx, p.Accepted.Content)
	r.err = errors.Join(r.err, err)
	replicas := replicasByService(r.view, p.Name)
	for _, w := range singlewriter.NewWriters(r.contents[p.Name].healthy, accepted) {
		serves := func(t *swarm.Task) bool { return t.Spec == w.Service.Spec && t.Status.State == swarm.TaskHealthy }
		if slices.ContainsFunc(replicas[w.Service.Name], serves) {
			continue
		}
		p.Pauses = p.Pauses || w.Service.Update.OnFailure == swarm.FailurePause
		for _, mount := range w.Spec.Mounts {
			p.Unserved = append(p.Unserved, joint.Item{Data: mount.WrittenData(p.Name)})
		}
	}
}

// isIdle returns joint.Part.Idle.
func isIdle(view *store.View, record swarm.StackRecord, healthy *swarm.Stack) bool {
	rollout := record.Rollout
	waits := rollout.Phase == swarm.PhaseWaiting || rollout.Phase == swarm.PhaseProgressing && rollout.Touched.IsZero()
	current := rollout.To.Content == record.Accepted.Content && rollout.To.Content != record.Healthy.Content
	return waits && current && !record.IsStopped() && !slices.ContainsFunc(view.Tasks(record.Name), func(t swarm.Task) bool {
		old, _ := healthy.Service(t.Service.Name())
		return t.Run == nil && t.Spec != old.Spec && t.Status.State.Running()
	})
}

// Overdue allows a receiver the longest progress deadline of the services that it adds or changes.
func (r *jointRound) Overdue(p *joint.Part) bool {
	c, now := r.contents[p.Name], r.store.Now()
	r.stalled[p.Name] = cmp.Or(r.stalledBefore[p.Name], now)
	var deadline time.Duration
	for _, service := range cmp.Or(c.next, &swarm.Stack{}).Services {
		if old, _ := c.healthy.Service(service.Name); old.Spec != service.Spec {
			deadline = max(deadline, cmp.Or(service.Deadline, reconciler.DefaultDeadline))
		}
	}
	return now.Sub(r.stalled[p.Name]) >= cmp.Or(deadline, reconciler.DefaultDeadline)
}

// Preflight checks a part's newest commit as if it were accepted.
func (r *jointRound) Preflight(p *joint.Part) joint.Preflight {
	key, next := stackVersion{p.Name, p.Version}, r.contents[p.Name].next
	pending := p.Held() || p.Problem == nil && mayBegin(p.StackRecord)
	awaitsRename := p.Transfer != nil && p.Transfer.From != "" // its former name holds all that it needs
	if next == nil || !pending || awaitsRename {
		return joint.Preflight{}
	}
	result, known := r.preflights[key]
	if known {
		return result
	}
	stack, _, err := r.viewStack(r.ctx, r.view, p.Name)
	if err != nil {
		r.err = err
		return result
	}
	stack.Record.Accepted, stack.Accepted = p.Head, next
	stack.Record.Rollout = swarm.Rollout{ID: p.Rollout.ID + 1, From: p.Healthy, To: p.Head, Phase: swarm.PhaseWaiting}
	if obstacles, _ := r.placer.PlanObstacles(r.view, stack, nil); len(obstacles) > 0 {
		lasting := r.placer.LastingObstacles(r.view, stack, r.pendingChanges())
		result = joint.Preflight{FailsNow: true, Obstacle: strings.Join(lasting, "; ")}
	}
	r.preflights[key] = result
	return result
}

func (r *jointRound) pendingChanges() *placement.Prospect {
	if r.prospect == nil {
		r.prospect = new(placement.Prospect)
		for name, c := range r.contents {
			r.prospect.Add(r.view, name, c.healthy, c.next)
		}
	}
	return r.prospect
}

// CanReturn is false after an irreversible job, or if a stack other than the receivers writes the data by now.
func (r *jointRound) CanReturn(giver *joint.Part, receivers []*joint.Part) bool {
	c := r.contents[giver.Name]
	for name := range giver.Rollout.Jobs {
		if job, found := c.base.Service(name); found && !job.Reversible && giver.Rollout.To.Content != giver.Joint.From.Content {
			return false
		}
	}
	returning := singlewriter.AbandonedWriters(c.from, c.base)
	isRival := func(other singlewriter.Writer) bool {
		return slices.ContainsFunc(returning, func(w singlewriter.Writer) bool { return len(w.Shared(other.Writer)) > 0 })
	}
	for record := range r.view.EachStack() {
		if record.Name == giver.Name || joint.Vacates(*record) {
			continue
		}
		running := revisions.Base(*record)
		if slices.ContainsFunc(receivers, func(p *joint.Part) bool { return p.Name == record.Name }) {
			running = record.Healthy
		}
		stack, err := r.content(r.ctx, running.Content)
		if r.err = errors.Join(r.err, err); slices.ContainsFunc(singlewriter.WritersOf(stack), isRival) {
			return false
		}
	}
	return true
}

// updates returns what the verdicts change. A return includes its receivers, so that a retry of one voids it.
func (r *jointRound) updates(parts []*joint.Part, verdicts map[swarm.StackName]*joint.Verdict) (updates []store.JointUpdate) {
	givesBack := make(map[swarm.StackName]bool)
	for _, v := range verdicts {
		for _, receiver := range v.ReturnsFrom {
			givesBack[receiver.Name] = true
		}
	}
	for _, p := range parts {
		v := verdicts[p.Name]
		u := store.JointUpdate{Stack: p.Name, Version: p.Version, Rollout: p.Rollout.ID, Joint: v.Joint, Withdraw: v.Withdraws}
		if len(v.ReturnsFrom) > 0 {
			u.Return = v.Hold
			for _, volume := range r.contents[p.Name].from.Volumes {
				if id := ownership.Declared(p.Name, volume); !volume.External && givesBack[r.view.VolumeOwner(id)] {
					u.Volumes = append(u.Volumes, swarm.VolumeName{ID: id, Name: swarm.NewVolumeID(p.Name, volume.Name)})
				}
			}
		}
		if u.Return != nil || u.Withdraw || givesBack[p.Name] || !reflect.DeepEqual(u.Joint, p.Joint) {
			updates = append(updates, u)
		}
	}
	return updates
}

// withJoint returns a stack as the reconciler must see it during a joint change. A receiver that vacates
// is taken down like a removed stack. A writer that has returned starts where its host directory is.
func withJoint(stack reconciler.View) reconciler.View {
	if joint.Vacates(stack.Record) {
		stack.Record.Removing, stack.Record.Suspended, stack.Accepted = true, "", nil
	} else if joint.Aborts(stack.Record) {
		stack.Record.Suspended = ""
	}
	unchanged := stack.Accepted != nil && stack.Record.Accepted.Content == stack.Record.Healthy.Content
	if !unchanged || len(stack.Record.Joint.Nodes) == 0 {
		return stack
	}
	pinned := *stack.Accepted
	pinned.Services = slices.Clone(pinned.Services)
	for i, service := range pinned.Services {
		placed := slices.ContainsFunc(stack.Tasks, func(t swarm.Task) bool { return t.Service.Name() == service.Name && t.Node != "" })
		if node := stack.Record.Joint.Nodes[service.Name]; node != "" && !placed {
			pinned.Services[i].Constraints = append(slices.Clip(service.Constraints), "node.id=="+string(node))
		}
	}
	stack.Accepted, stack.Healthy = &pinned, &pinned
	return stack
}

// keepJointRecord keeps the record of an emptied stack that may run again, and frees its ports and networks.
func keepJointRecord(view *store.View, decide *store.Decide) {
	decision := &decide.Decision
	record, _ := view.Stack(decision.Stack)
	if !record.Joint.MayReturn() && !joint.Vacates(record) {
		return
	}
	_, runs := swarm.SplitRuns(view.Tasks(record.Name))
	emptied := clearRuns(view, decision, runs) && decision.Gone
	if decision.Gone {
		decision.Gone, decision.Events = false, nil
	}
	if emptied {
		for _, network := range view.NetworksOf(record.Name) {
			decide.DropNetworks = append(decide.DropNetworks, network.ID)
		}
	} else if len(view.Tasks(record.Name)) > 0 {
		return
	}
	for _, endpoint := range view.EndpointsOf(record.Name) {
		decide.DropEndpoints = append(decide.DropEndpoints, endpoint.Service)
	}
}

// clearRuns stops and then forgets a stack's pre_start steps, cron jobs and one-off commands, which otherwise
// go only with its record. It reports whether none is left. Like a replica, a run on a lost node is not awaited.
func clearRuns(view *store.View, decision *swarm.Decision, runs []swarm.Task) bool {
	down, gone := lostNodes(view, runs)
	cleared := true
	for _, run := range runs {
		if !run.Status.State.Live() || down[run.Node] || gone[run.Node] {
			decision.Forget = append(decision.Forget, run.ID)
			continue
		}
		cleared = false
		if run.Desired < swarm.DesiredStop {
			stop := swarm.Desire{Task: run.ID, Desired: swarm.DesiredStop, Excused: "the stack was taken down"}
			decision.Desire = append(decision.Desire, stop)
		}
	}
	return cleared
}
