package status

import (
	"fmt"
	"maps"
	"slices"

	"github.com/gitswarm/gitswarm/internal/singlewriter"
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

// ScaleWarnings returns a warning for each service whose clients would no longer see all of its data after a scale.
func (s Snapshot) ScaleWarnings(r swarm.StackRecord, replicas map[string]int) (found []swarm.Finding) {
	content, _ := s.ContentOf(Target(r))
	for _, name := range slices.Sorted(maps.Keys(replicas)) {
		service, _ := content.Service(name)
		text := s.hiddenCopyWarning(r, service, replicas[name])
		if current, _ := r.ReplicasOf(&service); service.Replicas <= 1 && current <= 1 && replicas[name] > 1 {
			text = singlewriter.SplitWarning(&service)
		}
		if text != "" {
			found = append(found, swarm.Finding{Rule: "services." + name + ".deploy", Class: swarm.Warned, Service: name, Text: text})
		}
	}
	return found
}

// separateCopies returns the copies of the first volume that a service's replicas should share but do not, by
// ascending slot. Such copies are from an earlier release, or from a time when each replica had its own node.
func (s Snapshot) separateCopies(stack swarm.StackName, service swarm.Service) []swarm.KeptVolume {
	for _, m := range service.Task.Mounts {
		if !isWholeVolume(m) || m.ReadOnly {
			continue
		}
		var kept []swarm.KeptVolume
		id := swarm.NewVolumeID(stack, m.Source)
		for i := range s.Volumes {
			if v := &s.Volumes[i]; v.ID == id && v.Current() && v.Slots != "" {
				kept = append(kept, *v)
			}
		}
		if len(kept) > 1 && singlewriter.SharesVolumes(&service) {
			slices.SortFunc(kept, func(a, b swarm.KeptVolume) int { return a.Slots.First() - b.Slots.First() })
			return kept
		}
	}
	return nil
}

// hiddenCopyWarning names a separate copy that no replica would serve after a scale, or returns "".
func (s Snapshot) hiddenCopyWarning(r swarm.StackRecord, service swarm.Service, replicas int) string {
	current, _ := r.ReplicasOf(&service)
	for _, v := range s.separateCopies(r.Name, service) {
		if first := v.Slots.First(); replicas > 0 && first > replicas && first <= current {
			return fmt.Sprintf("scaling %s to %d hides the files in the separate copy of volume %s on %s, which stay there until you scale up again",
				service.Name, replicas, s.shown(v.ID), s.Hostname(v.Node))
		}
	}
	return ""
}

// servedCopies returns separateCopies if at least two of them are in use.
func (s Snapshot) servedCopies(r swarm.StackRecord, service swarm.Service) []swarm.KeptVolume {
	if replicas, _ := r.ReplicasOf(&service); replicas > 1 {
		if kept := s.separateCopies(r.Name, service); len(kept) > 1 && kept[1].Slots.First() <= replicas {
			return kept
		}
	}
	return nil
}

var codeSeparateCopies = define(Definition{
	Code: "separate-copies", Kind: "WARN", Severity: Info,
	Meaning: "Replicas that would share a volume under Compose have separate copies, so they see different files.",
	Remedy:  "Follow the steps in `gitswarm status STACK`.",
})

func (s Snapshot) separateCopyProblems() (found []Problem) {
	for _, r := range s.examined() {
		content, _ := s.ContentOf(Target(r))
		if content == nil || r.Removing {
			continue
		}
		for _, service := range content.Services {
			if kept := s.servedCopies(r, service); kept != nil {
				found = append(found, Problem{
					Code: codeSeparateCopies, Stack: r.Name, Subject: string(swarm.NewServiceID(r.Name, service.Name)),
					Text:   fmt.Sprintf("its replicas see different files, in %d separate copies of volume %s", len(kept), s.shown(kept[0].ID)),
					Action: action(viewStack, "status", r.Name),
				})
			}
		}
	}
	return found
}

// separateCopyWarnings has the steps that end each of separateCopyProblems.
func (s Snapshot) separateCopyWarnings(r swarm.StackRecord, stack *swarm.Stack) (found []swarm.Finding) {
	for _, service := range stack.Services {
		kept := s.servedCopies(r, service)
		if kept == nil {
			continue
		}
		text := fmt.Sprintf("to share one copy of volume %[1]s, copy the files that you need from %[2]s.%[3]d to %[2]s.1 with `gitswarm cp`, "+
			"run `gitswarm scale %[2]s=1 --yes --wait` and `gitswarm volume rm %[1]s --node %[4]s`, and scale up again. "+
			"To keep the copies apart, set max_replicas_per_node: 1",
			s.shown(kept[0].ID), swarm.NewServiceID(r.Name, service.Name), kept[1].Slots.First(), s.Hostname(kept[1].Node))
		found = append(found, swarm.Finding{Rule: "services." + service.Name + ".volumes", Class: swarm.Warned, Service: service.Name, Text: text})
	}
	return found
}

// withStorageWarnings extends a list of warnings with those that depend on the stack's current
// scale and placement. It skips duplicates.
func (s Snapshot) withStorageWarnings(r swarm.StackRecord, known []swarm.Finding) []swarm.Finding {
	var found []swarm.Finding
	if content, _ := s.ContentOf(Target(r)); content != nil {
		found = append(found, SharedPathWarnings(content, func(a, b *swarm.Service) bool { return RunApart(s.Tasks[r.Name], a.Name, b.Name) })...)
		found = append(found, s.separateCopyWarnings(r, content)...)
		found = append(found, s.failoverWarnings(content)...)
	}
	for _, finding := range found {
		if !slices.ContainsFunc(known, func(f swarm.Finding) bool { return f.Text == finding.Text }) {
			known = append(known, finding)
		}
	}
	return known
}
