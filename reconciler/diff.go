package reconciler

import (
	"cmp"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Diff returns what separates the stack's tasks from its accepted content,
// with what operators scaled and asked to restart. The empty plan means that
// they agree; whether what runs is healthy is not its question.
func Diff(view View) swarm.Plan { return diff(view, func(*comparison, *replica) bool { return true }) }

// DiffContent returns the steps of Diff that are the accepted content's: without
// those of replicas that are what it asks for and only have to leave their
// nodes. They may wait for room while a rollout goes on.
func DiffContent(view View) swarm.Plan {
	return diff(view, func(s *comparison, st *replica) bool { return s.mover(st, st.service.goal()) == nil })
}

func diff(view View, heeds func(*comparison, *replica) bool) swarm.Plan {
	record := &view.Record
	record.Rollout = swarm.Rollout{From: record.Healthy, To: record.Accepted, Phase: swarm.PhaseWaiting, Completed: record.Rollout.Completed}
	if record.Removing {
		return removal(view)
	}
	if view.Accepted == nil {
		return swarm.Plan{}
	}

	s := newStep(view, time.Time{})
	var plan swarm.Plan
	for _, sv := range s.services {
		plan.Steps = append(plan.Steps, s.diff(sv, heeds)...)
	}
	plan.Steps = append(plan.Steps, s.diffStack()...)
	return plan
}

// removal is the plan of a stack that goes.
func removal(view View) swarm.Plan {
	return swarm.Plan{Steps: []swarm.Step{{Verb: swarm.Remove, Stack: view.Record.Name, Why: "no longer in git"}}}
}

func (s *comparison) diff(sv *service, heeds func(*comparison, *replica) bool) []swarm.Step {
	stack := s.view.Record.Name
	if sv.want == nil {
		if len(sv.extra) == 0 {
			return nil // diffStack names it
		}
		return []swarm.Step{{Verb: swarm.Remove, Stack: stack, Service: sv.name, Why: "no longer in the stack"}}
	}

	var steps []swarm.Step
	var last []swarm.Step
	leader := s.leader(sv, sv.replicas)
	for _, st := range sv.replicas {
		step, ok := s.diffReplica(st)
		g := st.withPeers()
		if g != nil && step.Verb != swarm.Start {
			step.Why += oneAtATime(g)
		}
		switch {
		case !ok || !heeds(s, st):
		case st == leader, g != nil && s.leadsGroup(g, st):
			step.Why += "; last, because it holds the leader lock"
			last = append(last, step)
		default:
			steps = append(steps, step)
		}
	}
	steps = append(steps, last...)
	for _, st := range sv.extra {
		if t := st.newest(func(t *task) bool { return t.live() && t.Desired < swarm.DesiredRemove }); t != nil {
			why := "no longer needed"
			if g := st.withPeers(); g != nil {
				why += oneAtATime(g)
			}
			steps = append(steps, swarm.Step{
				Verb: swarm.Stop, Stack: stack, Service: sv.name, Slot: st.slot, Node: st.node, Task: t.ID, Why: why,
			})
		}
	}
	s.planCanary(sv, steps)
	return s.withPreStart(sv, s.withDefinition(sv, steps))
}

func oneAtATime(g *quorumGroup) string { return "; one at a time in quorum group " + g.Name }

func (s *comparison) diffReplica(st *replica) (swarm.Step, bool) {
	step := swarm.Step{Stack: s.view.Record.Name, Service: st.service.name, Slot: st.slot, Node: st.node}
	if !s.dirty(st) {
		return step, false
	}
	if t := st.newest((*task).holding); t != nil {
		step.Verb, step.Task, step.Why = swarm.Replace, t.ID, s.difference(st, t)
		if st.service.ends && s.idle(st.service) {
			step.Verb, step.Why = swarm.Stop, "its run was superseded"
		}
		if reloads := s.reloadable(st, st.service.goal()); reloads == t {
			step.Verb, step.Why = swarm.ReloadFiles, changedFiles(s.specOf(t), &st.service.want.Task)
		}
		return step, true
	}

	goal := st.service.goal()
	if last := s.lastOf(st, goal); last != nil && byItself(last) && !s.restarts(st, goal, last) {
		return step, false // restart_policy leaves it ended
	}
	step.Verb, step.Why = swarm.Start, "not running"
	if s.view.Record.IsStopped() { // list what the revision changes, not everything that a start would run
		if t := s.stoppedTask(st); t != nil {
			step.Why = s.difference(st, t)
		}
		return step, st.service.changed() || len(st.tasks) == 0
	}
	return step, true
}

// difference says why a task must be replaced.
func (s *comparison) difference(st *replica, t *task) string {
	sv := st.service
	switch {
	case t.Spec == sv.want.Spec && t.unwelcome == drained:
		return "node " + string(t.Node) + " is drained"
	case t.Spec == sv.want.Spec && t.Generation != sv.generation:
		return "restart requested"
	case t.Spec == sv.want.Spec:
		return "node " + string(t.Node) + " is no longer eligible"
	case sv.from == nil || t.Spec != sv.from.Spec:
		return "container spec changed"
	case sv.from.Task.Image != sv.want.Task.Image:
		from, want := *sv.from, *sv.want
		why := "image " + from.Task.Image + " changed to " + want.Task.Image
		from.Task.Image, from.Task.Manifest = want.Task.Image, want.Task.Manifest
		if more := taskFields(from, want); more != "" && more != "pre_start" { // steps inherit the image
			why += "; " + more + " changed"
		}
		return why
	}
	return cmp.Or(followsAnew(sv.from, sv.want), taskFields(*sv.from, *sv.want)+" changed")
}
