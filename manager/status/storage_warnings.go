package status

import (
	"maps"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// SharedPathWarnings warns about services of a stack that mount the same host path but run on
// different nodes. The apart callback reports whether two services run on different nodes. The
// warning is attached to the later service of each pair.
func SharedPathWarnings(stack *swarm.Stack, apart func(a, b *swarm.Service) bool) []swarm.Finding {
	var withBinds []*swarm.Service
	for i := range stack.Services {
		if service := &stack.Services[i]; slices.ContainsFunc(service.Task.Mounts, func(m swarm.Mount) bool { return m.Kind == swarm.MountBind }) {
			withBinds = append(withBinds, service)
		}
	}
	var found []swarm.Finding
	for i, service := range withBinds {
		for _, other := range withBinds[:i] {
			if path, shared := other.SharedHostPath(service); shared && apart(other, service) {
				found = append(found, swarm.Finding{
					Rule: "services." + service.Name + ".volumes", Class: swarm.Warned, Service: service.Name,
					Text: swarm.SharedHostPathWarning(other.Name, service.Name, path),
				})
				break
			}
		}
	}
	return found
}

// RunApart reports whether two services have live tasks on different nodes.
func RunApart(tasks []swarm.Task, a, b string) bool {
	isLive := func(t swarm.Task, service string) bool {
		return t.Service.Name() == service && t.Node != "" && t.Status.State.Live() && t.Desired <= swarm.DesiredRun && t.Excused == ""
	}
	return slices.ContainsFunc(tasks, func(first swarm.Task) bool {
		return isLive(first, a) && slices.ContainsFunc(tasks, func(second swarm.Task) bool { return isLive(second, b) && second.Node != first.Node })
	})
}

// ScaleWarnings returns a warning for each single-writer service that would get more than one
// replica.
func (s Snapshot) ScaleWarnings(r swarm.StackRecord, replicas map[string]int) []swarm.Finding {
	if len(replicas) == 0 {
		return nil
	}
	content, _ := s.ContentOf(Target(r))
	var found []swarm.Finding
	for _, name := range slices.Sorted(maps.Keys(replicas)) {
		service, _ := content.Service(name)
		if text := service.ScaleWarning(replicas[name]); text != "" {
			found = append(found, swarm.Finding{Rule: "services." + name + ".deploy", Class: swarm.Warned, Service: name, Text: text})
		}
	}
	return found
}

// withStorageWarnings extends a list of warnings with those that depend on the stack's current
// scale and placement. It skips duplicates.
func (s Snapshot) withStorageWarnings(r swarm.StackRecord, known []swarm.Finding) []swarm.Finding {
	found := s.ScaleWarnings(r, r.Scale)
	if content, _ := s.ContentOf(Target(r)); content != nil {
		found = append(found, SharedPathWarnings(content, func(a, b *swarm.Service) bool { return RunApart(s.Tasks[r.Name], a.Name, b.Name) })...)
		found = append(found, s.failoverWarnings(content)...)
	}
	for _, finding := range found {
		if !slices.ContainsFunc(known, func(f swarm.Finding) bool { return f.Text == finding.Text }) {
			known = append(known, finding)
		}
	}
	return known
}
