package reconciler

import (
	"cmp"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// A plan lists every change to a stack, including changes that start or stop no container: cron
// jobs, services without replicas, policies, networks and volumes.

// baseline returns the earlier version of the stack that a plan compares against, or nil for a new
// stack.
func (s *situation) baseline() *swarm.Stack { return cmp.Or(s.view.Healthy, s.view.Previous) }

// withDefinition extends a plan's steps with the changes to a service's definition. It omits
// changes that the steps for the service's replicas already describe.
func (s *comparison) withDefinition(sv *service, steps []swarm.Step) []swarm.Step {
	adjust := swarm.Step{Verb: swarm.Adjust, Stack: s.view.Record.Name, Service: sv.name}
	want := *sv.want
	from, existed := s.baseline().Service(sv.name)
	switch {
	case !existed && want.Schedule.Line != "":
		adjust.Why = "new cron job: " + strings.TrimSpace(want.Schedule.Line+" "+want.Schedule.Zone)
		return append(steps, adjust)
	case !existed && len(sv.replicas) == 0:
		adjust.Why = "new service without replicas"
		return append(steps, adjust)
	case !existed:
		return steps
	}

	has := func(verbs ...swarm.Verb) func(swarm.Step) bool {
		return func(step swarm.Step) bool { return slices.Contains(verbs, step.Verb) }
	}
	var changed []string
	if task := taskFields(from, want); task != "" && !slices.ContainsFunc(steps, has(swarm.Replace, swarm.ReloadFiles)) {
		if i := slices.IndexFunc(steps, has(swarm.Start)); i >= 0 {
			steps[i].Why += "; " + task + " changed"
		} else {
			changed = append(changed, task)
		}
	}
	if slices.ContainsFunc(steps, has(swarm.Start, swarm.Stop)) { // these steps already show the scaling
		from.Replicas = want.Replicas
	}
	reasons := append(protectionChanges(from, want), maintenanceChanges(from, want)...)
	from.Task, from.Spec, from.Line, from.AwaitsPorts = want.Task, want.Spec, want.Line, want.AwaitsPorts
	from.Env, from.SealedRest = want.Env, want.SealedRest
	from.UnsetEnv, from.Image.Env = want.UnsetEnv, want.Image.Env // the task spec shows their effect
	from.Backup, from.BackupOptOut, from.Standby = want.Backup, want.BackupOptOut, want.Standby
	from.BuildID = want.BuildID // the image says whether the result differs
	if rest := fields(from, want); rest != "" {
		changed = append(changed, rest)
	}
	if len(changed) > 0 {
		reasons = append(reasons, strings.Join(changed, ", ")+" changed")
	}
	if len(reasons) == 0 {
		return steps
	}
	adjust.Why = strings.Join(reasons, "; ")
	return append(steps, adjust)
}

// diffStack returns the plan steps that involve no tasks. They cover removed services that have no
// tasks, and changes to the stack's networks, volumes and former name.
func (s *comparison) diffStack() []swarm.Step {
	from, to, name := s.baseline(), s.view.Accepted, s.view.Record.Name
	if from == nil {
		return nil
	}
	var steps []swarm.Step
	for _, old := range from.WithoutPreStart().Services {
		if sv := s.service(old.Name); sv != nil && (sv.want != nil || len(sv.extra) > 0) {
			continue
		}
		reason := "no longer in the stack"
		if old.Schedule.Line != "" {
			reason = "cron job is no longer in the stack"
		}
		steps = append(steps, swarm.Step{Verb: swarm.Remove, Stack: name, Service: old.Name, Why: reason})
	}

	changes := slices.Concat(
		diffDeclared("network", from.Networks, to.Networks, func(n swarm.Network) string { return n.Name }),
		diffDeclared("volume", declaredVolumes(from), declaredVolumes(to), func(v swarm.Volume) string { return v.Name }),
	)
	if from.Was != to.Was {
		changes = append(changes, "x-gitswarm.was changed")
	}
	for _, reason := range changes {
		steps = append(steps, swarm.Step{Verb: swarm.Adjust, Stack: name, Why: reason})
	}
	return steps
}

func declaredVolumes(stack *swarm.Stack) []swarm.Volume {
	return slices.DeleteFunc(slices.Clone(stack.Volumes), func(v swarm.Volume) bool { return v.Implicit })
}

// diffDeclared describes the networks or volumes that were added, removed or changed, sorted by
// name.
func diffDeclared[T any](kind string, from, to []T, nameOf func(T) string) (changes []string) {
	before, after := indexBy(from, nameOf), indexBy(to, nameOf)
	for _, name := range changedKeys(before, after) {
		old, existed := before[name]
		switch next, exists := after[name]; {
		case !existed:
			changes = append(changes, kind+" "+name+" is new")
		case !exists:
			changes = append(changes, kind+" "+name+" is no longer declared")
		default:
			changes = append(changes, kind+" "+name+": "+fields(old, next)+" changed")
		}
	}
	return changes
}
