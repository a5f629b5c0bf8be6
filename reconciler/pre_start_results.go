package reconciler

import (
	"cmp"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

const (
	maxStepResults = 16                           // per rollout
	stepTimedOut   = "exceeded progress_deadline" // Task.Excused
)

// stepFailed reports whether a pre_start task ended without success and was not canceled.
func (t *task) stepFailed() bool {
	return t.Status.State > swarm.TaskComplete && t.Status.State != swarm.TaskLost && (t.Excused == "" || t.Excused == stepTimedOut)
}

func (t *task) stepOutcome() string { return cmp.Or(t.Excused, reason(t)) }

// completed reports whether a step that runs once per service has succeeded for this definition.
func (s *situation) completed(def, step *swarm.Service) bool {
	return slices.ContainsFunc(s.rollout.Completed, func(done swarm.CompletedStep) bool {
		return done.Step == step.Name && done.For == def.Spec && s.ranOnRestoredData(def, done)
	})
}

// complete records that a step has succeeded on the current data.
func (s *situation) complete(step string, spec swarm.Digest) {
	done := swarm.CompletedStep{Step: step, For: spec, Restore: s.markOf(swarm.DeclaredService(step)).Index}
	if at := slices.IndexFunc(s.rollout.Completed, func(c swarm.CompletedStep) bool { return c.Step == step && c.For == spec }); at >= 0 {
		s.rollout.Completed[at] = done
	} else {
		s.rollout.Completed = append(s.rollout.Completed, done)
	}
}

// skipSteps marks the once-per-service steps of a definition as completed.
func (s *situation) skipSteps(def *swarm.Service) {
	for _, step := range s.stepsOf(def) {
		if !step.PreStart.PerReplica {
			s.complete(step.Name, def.Spec)
		}
	}
}

// skipStepsOfRollback skips the steps if an operator has gone back to an earlier revision.
func (s *situation) skipStepsOfRollback() {
	for _, sv := range s.services {
		if s.hasMigrated(sv) {
			s.skipSteps(sv.to)
		}
	}
}

// collectSteps records the outcome of pre_start tasks. A task that has ended is asked to stop in the
// same decision, which marks it as collected.
func (s *changes) collectSteps() {
	for _, t := range s.preStart {
		succeeded := t.Status.State == swarm.TaskComplete
		if !succeeded && !t.stepFailed() {
			continue
		}
		s.recordResult(t)
		if t.Desired >= swarm.DesiredStop {
			continue
		}
		s.desire(t, swarm.DesiredStop)
		if !succeeded {
			s.happened("task", nil, t.Run.Step+" failed: "+t.stepOutcome())
		} else if t.Run.Before == "" && !s.predatesRestore(t) {
			s.complete(t.Run.Step, t.Run.Of)
			s.happened("task", nil, t.Run.Step+" completed")
		}
	}
	s.rollout.Completed = slices.DeleteFunc(s.rollout.Completed, func(done swarm.CompletedStep) bool {
		accepted, _ := s.view.Accepted.Service(swarm.DeclaredService(done.Step))
		healthy, _ := s.view.Healthy.Service(swarm.DeclaredService(done.Step))
		return done.For != accepted.Spec && done.For != healthy.Spec
	})
}

// recordResult keeps the latest success and the latest failure of each step for the history.
func (s *changes) recordResult(t *task) {
	if s.rollout.Phase.Ended() || endedBefore(t, s.rollout.Began) {
		return
	}
	result := swarm.PreStartResult{
		Step: t.Run.Step, Task: t.ID, Node: t.Node, Ended: t.Status.Since,
		Failed: t.stepFailed(), Message: t.stepOutcome(), Output: t.Status.Output,
	}
	byEnd := func(a, b swarm.PreStartResult) int {
		return cmp.Or(a.Ended.Compare(b.Ended), cmp.Compare(a.Task, b.Task))
	}
	results := s.rollout.PreStart
	i := slices.IndexFunc(results, func(r swarm.PreStartResult) bool { return r.Step == result.Step && r.Failed == result.Failed })
	if i < 0 {
		results = append(results, result)
	} else if byEnd(results[i], result) < 0 {
		results[i] = result
	}
	slices.SortFunc(results, byEnd)
	s.rollout.PreStart = results[max(0, len(results)-maxStepResults):]
}

// cleanUpSteps enforces deadlines and prunes old pre_start tasks. A step that has started is not
// interrupted by a rollback or a newer commit, because half a migration is worse than a whole one.
func (s *changes) cleanUpSteps() {
	type history struct {
		step    string
		replica swarm.Replica
	}
	kept := make(map[history]int)
	for _, t := range slices.Backward(s.preStart) {
		sv, key := s.service(t.Service.Name()), history{t.Run.Step, t.Replica()}
		switch {
		case s.node(t.Node) == nil:
			s.drop(t)
		case !t.Status.State.Live():
			owned := sv != nil && slices.ContainsFunc(sv.all(), func(st *replica) bool { return st.owns(t) })
			if kept[key]++; !owned || kept[key] > cmp.Or(s.view.History, historyLimit) {
				s.drop(t)
			}
		case t.Desired == swarm.DesiredPrepare && t.replica == nil: // no replica has claimed it in this step
			s.stopRun(t, "no longer needed")
		case t.holding():
			s.enforceStepDeadline(sv, t)
		}
	}
}

func (s *changes) enforceStepDeadline(sv *service, t *task) {
	limit := DefaultDeadline
	if sv != nil {
		limit = cmp.Or(cmp.Or(sv.to, sv.from, &swarm.Service{}).Deadline, limit)
	}
	due := s.since(later(t.Created, t.Touched)).Add(limit)
	if s.ask(due); !s.now.Before(due) {
		s.stopRun(t, stepTimedOut)
	}
}

func (s *changes) stopRun(t *task, why string) {
	if t.Desired < swarm.DesiredStop {
		t.Excused = why
		s.desire(t, swarm.DesiredStop)
	}
}
