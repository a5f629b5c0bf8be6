package reconciler

import (
	"cmp"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/dbserver"
	"github.com/gitswarm/gitswarm/swarm"
)

// The pre_start steps of a service run between the preparation of a replica's new task and its
// start, on that task's node. The steps therefore see the replica's volumes, and the old task keeps
// serving unless a step writes data that allows only one writer.

// observeStep is observe for a pre_start task. Containers outlive their daemon, so a migration on a
// node that is down, such as the former leader, may still be running. It is therefore awaited until
// its deadline and then counts as failed, instead of being started a second time elsewhere.
func (s *situation) observeStep(t swarm.Task) *task {
	seen := s.observe(t)
	switch {
	case !seen.lost || s.node(t.Node) == nil || t.Run.Before != "" || !t.Status.State.Live():
	case t.Desired == swarm.DesiredRun:
		seen.lost = false
	case t.Excused == stepTimedOut:
		seen.Status.State, seen.Status.Since = swarm.TaskFailed, t.DesiredAt
	}
	return seen
}

// stepsOf returns the pre_start steps that belong to a definition of a service.
func (s *situation) stepsOf(def *swarm.Service) []*swarm.Service {
	if def == nil || len(def.Task.Follows) == 0 { // a service follows its steps
		return nil
	}
	for _, stack := range []*swarm.Stack{s.view.Accepted, s.view.Healthy} {
		if service, _ := stack.Service(def.Name); service.Spec == def.Spec {
			return stack.PreStartSteps(def.Name)
		}
	}
	return nil
}

// runsOf returns the tasks of a step that count for a replica, oldest first.
func (s *situation) runsOf(st *replica, step *swarm.Service) (runs []*task) {
	for _, t := range s.preStart {
		if t.Run.Step == step.Name && (!step.PreStart.PerReplica || st.owns(t)) {
			runs = append(runs, t)
		}
	}
	return runs
}

// owns reports whether a pre_start task was started for the replica.
func (st *replica) owns(t *task) bool {
	return t.Slot == st.slot && (st.slot != 0 || t.Node == st.node) && t.Service.Name() == st.service.name
}

// pendingStep returns the first step that must still succeed before a task may start, or nil.
func (s *situation) pendingStep(st *replica, def *swarm.Service, t *swarm.Task) *swarm.Service {
	for _, step := range s.stepsOf(def) {
		if !s.stepDone(st, def, step, t) {
			return step
		}
	}
	return nil
}

// stepDone reports whether a step has succeeded for a task. A per_replica step is not repeated for a
// restart on the same node, unless the task does not take over the anonymous volumes that it filled.
func (s *situation) stepDone(st *replica, def, step *swarm.Service, t *swarm.Task) bool {
	if !step.PreStart.PerReplica {
		return s.completed(def, step)
	}
	if s.skipsHeldSteps(st, def, t) {
		return true
	}
	runs := s.runsOf(st, step)
	if len(runs) == 0 {
		return false
	}
	last := runs[len(runs)-1]
	takesOver := t.Lineage != "" && st.any(func(earlier *task) bool {
		return earlier.Spec == def.Spec && earlier.began() && cmp.Or(earlier.Lineage, earlier.ID) == t.Lineage
	})
	succeeded := last.Status.State == swarm.TaskComplete
	if s.predatesRestore(last) {
		succeeded = s.markOf(def.Name).SkipPreStart
	}
	return succeeded && last.Run.Of == def.Spec && last.Node == t.Node &&
		(!def.HasAnonymousVolumes() || last.Run.Before == t.ID || takesOver)
}

// runPreStart advances the steps that a replica's new task waits for, and reports whether it must
// keep waiting.
func (s *changes) runPreStart(st *replica, g target, keeper *task) (waits bool) {
	if keeper.Desired >= swarm.DesiredRun {
		return false
	}
	step := s.pendingStep(st, g.def, &keeper.Task)
	if step == nil {
		return false
	}
	s.ask(keeper.NotBefore)
	sv := st.service
	if failed := sv.changed() && g.def.Spec == sv.to.Spec && s.quarantined(s.rollout.To.Content); failed || !s.ready(keeper) {
		return true
	}
	if needsSoleAccess(sv, g.def, step) && !s.withinBudget(st) {
		return true // a member that is down may wait for the same step, and must be free to run it
	}
	switch active := s.activeRun(st, g.def, step); {
	case active == nil:
		if at := s.nextAttempt(st, g.def, step); s.now.Before(at) {
			s.ask(at)
		} else {
			s.createRun(st, g, step, keeper)
		}
	case active.Desired == swarm.DesiredPrepare && active.Run.Of == g.def.Spec && st.owns(active) && active.Node == keeper.Node:
		s.startWriter(st, g, keeper, active)
	}
	return true
}

// activeRun returns the live pre_start task that a step has to wait for, or nil. Only per_replica
// steps of different replicas run concurrently. In particular, the migration of a superseded
// revision finishes before the next one starts.
func (s *situation) activeRun(st *replica, def, step *swarm.Service) *task {
	for _, t := range s.preStart {
		if !t.live() || t.Service.Name() != def.Name {
			continue
		}
		if st.owns(t) || t.Run.Before == "" && (!step.PreStart.PerReplica || t.Run.Of == def.Spec) {
			return t
		}
	}
	return nil
}

// nextAttempt returns the end of a step's backoff. A new rollout tries at once.
func (s *situation) nextAttempt(st *replica, def, step *swarm.Service) (at time.Time) {
	wait := firstBackoff
	for _, t := range s.runsOf(st, step) {
		if t.Run.Of == def.Spec && t.stepFailed() && !endedBefore(t, s.rollout.Began) && !s.predatesRestore(t) {
			at, wait = t.Status.Since.Add(s.limitBackoff(t, wait)), min(2*wait, lastBackoff)
		}
	}
	return at
}

func (s *changes) createRun(st *replica, g target, step *swarm.Service, keeper *task) {
	t := swarm.Task{
		ID: s.uniqueID(string(keeper.Service)+swarm.PreStartInfix, st), Service: keeper.Service, Slot: st.slot, Node: keeper.Node,
		Spec: step.Spec, Revision: keeper.Revision, Job: true, Run: &swarm.Run{Of: g.def.Spec, Step: step.Name},
		Exclusive: needsSoleAccess(st.service, g.def, step), Desired: swarm.DesiredRun, Created: s.now, DesiredAt: s.now,
		Status: swarm.TaskStatus{State: swarm.TaskNew, Since: s.now},
	}
	if t.Exclusive { // its image is pulled before the old task stops
		t.Desired = swarm.DesiredPrepare
	}
	if step.PreStart.PerReplica {
		t.Run.Before = keeper.ID
	}
	for _, earlier := range s.runsOf(st, step) {
		t.Created = later(t.Created, earlier.Created.Add(1))
		if earlier.lost && earlier.Status.State.Live() {
			s.stopRun(earlier, "node lost")
		}
	}
	if s.isNew(st.service, keeper) {
		s.touch()
	}
	s.preStart = append(s.preStart, &task{Task: t, replica: st})
	s.decision.Create = append(s.decision.Create, t)
}

// needsSoleAccess reports whether the replica's old task must stop before a step runs: both would
// write single-writer data, or the step mounts a new volume that is seeded from the old container.
func needsSoleAccess(sv *service, def, step *swarm.Service) bool {
	if exclusive(def) && step.Task.WritesSameData(&def.Task) {
		return true
	}
	if _, secondServer := dbserver.Common(dbserver.FilesOf("", step), dbserver.FilesOf("", def)); secondServer {
		return true
	}
	if _, alone := def.WritesImplicitVolumeAlone(); alone && step.PreStart.PerReplica {
		return true
	}
	mounts := func(service *swarm.Service, m swarm.Mount) bool {
		return slices.ContainsFunc(service.Task.Mounts, func(other swarm.Mount) bool { return other.Source == m.Source })
	}
	return sv.from != nil && slices.ContainsFunc(step.Task.Mounts, func(m swarm.Mount) bool {
		return m.Kind == swarm.MountVolume && m.Source != "" && mounts(def, m) && !mounts(sv.from, m)
	})
}

// startWriter stops the replica's old tasks, and then starts a step that needs sole access.
func (s *changes) startWriter(st *replica, g target, keeper, run *task) {
	run.replica = st
	if run.Status.State < swarm.TaskPrepared {
		return
	}
	s.stopFormerWriters(st, g, keeper)
	alone := !s.mayOverlapWriter(st, g, run.Node)
	for _, t := range st.tasks {
		if t != keeper && t.live() {
			s.push(t, swarm.DesiredStop)
			alone = alone && s.overdue(st, t)
		}
	}
	if alone {
		s.desire(run, swarm.DesiredRun)
	}
}

// stepWrites reports whether a step has sole access to the replica's data.
func (s *situation) stepWrites(st *replica) bool {
	return slices.ContainsFunc(s.preStart, func(t *task) bool {
		return t.Exclusive && t.began() && st.owns(t) && s.observe(t.Task).live() // a failover fences a lost node
	})
}

// failedStep returns the failure of the step that the replica's new task waits for, or nil. The
// failure may be the environment's, in which case the step is retried until the deadline.
func (s *judgement) failedStep(st *replica) *failure {
	if len(s.preStart) == 0 {
		return nil
	}
	sv := st.service
	keeper := s.keeper(st, sv.goal())
	if keeper == nil || keeper.began() || !s.isNew(sv, keeper) {
		return nil
	}
	step := s.pendingStep(st, sv.want, &keeper.Task)
	if step == nil {
		return nil
	}
	for _, t := range slices.Backward(s.runsOf(st, step)) {
		if t.Run.Of == sv.want.Spec && t.stepFailed() && !endedBefore(t, s.rollout.Began) && !s.predatesRestore(t) {
			return &failure{replica: st, at: t.Status.Since, why: step.Name + " failed: " + t.stepOutcome(), environment: t.environment()}
		}
	}
	return nil
}

// stepProgress returns when the service's steps last made progress. Each step has its own deadline,
// so its time does not count against those who wait for it.
func (s *situation) stepProgress(sv *service) (at time.Time) {
	for _, t := range s.preStart {
		switch {
		case t.Service.Name() != sv.name:
		case t.live():
			return s.now
		case t.Status.State == swarm.TaskComplete:
			at = later(at, t.Status.Since)
		}
	}
	return at
}

// stepStatus describes the step that the rollout waits for, or returns "".
func (s *judgement) stepStatus() string {
	for _, sv := range s.services {
		for _, st := range sv.replicas {
			if f := s.failedStep(st); f != nil {
				return f.why
			}
		}
	}
	if i := slices.IndexFunc(s.preStart, (*task).live); i >= 0 {
		return s.preStart[i].Run.Step + " is running"
	}
	return ""
}
