package reconciler

import (
	"maps"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// runStep is the verb of a pre_start step in a plan.
const runStep swarm.Verb = "run"

// withPreStart puts the pre_start steps that would run before the plan of a service's replicas.
func (s *comparison) withPreStart(sv *service, plan []swarm.Step) []swarm.Step {
	plan = append(plan, s.diffStepModes(sv)...)
	if !slices.ContainsFunc(plan, func(p swarm.Step) bool { return p.Verb == swarm.Start || p.Verb == swarm.Replace }) {
		return plan
	}
	var runs []swarm.Step
	for _, step := range s.stepsOf(sv.want) {
		if s.completed(sv.want, step) {
			continue
		}
		why := "once, before the first new replica starts"
		if step.PreStart.PerReplica {
			why = "before each new replica starts"
		}
		if sv.from != nil && needsSoleAccess(sv, sv.want, step) {
			why += "; the old replica stops first, because both write the same data"
		}
		runs = append(runs, swarm.Step{Verb: runStep, Stack: s.view.Record.Name, Service: step.Name, Why: why})
	}
	return append(runs, plan...)
}

// diffStepModes reports the steps whose per_replica changes, which replaces no container.
func (s *comparison) diffStepModes(sv *service) (plan []swarm.Step) {
	for _, step := range s.stepsOf(sv.want) {
		if old, _ := s.baseline().Service(step.Name); old.PreStart != nil && old.PreStart.PerReplica != step.PreStart.PerReplica {
			plan = append(plan, swarm.Step{Verb: swarm.Adjust, Stack: s.view.Record.Name, Service: step.Name, Why: "per_replica changed"})
		}
	}
	return plan
}

// sameButSteps reports whether two values of TaskSpec.Follows differ only in pre_start steps.
func sameButSteps(a, b map[string]swarm.Digest) bool {
	isStep := func(name string, _ swarm.Digest) bool { return swarm.DeclaredService(name) != name }
	a, b = maps.Clone(a), maps.Clone(b)
	maps.DeleteFunc(a, isStep)
	maps.DeleteFunc(b, isStep)
	return maps.Equal(a, b)
}
