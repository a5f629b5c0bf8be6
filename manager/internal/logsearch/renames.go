package logsearch

import (
	"maps"
	"reflect"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// Renames pairs the services that a change removes with those that it adds in their place. A service with
// several candidates is not paired. Either stack may be nil.
func Renames(before, after *swarm.Stack) (renames []swarm.ServiceRename) {
	if before == nil || after == nil {
		return nil
	}
	removed, added := servicesOnlyIn(before, after), servicesOnlyIn(after, before)
	sameData := func(a, b swarm.Service) bool {
		return slices.ContainsFunc(a.Task.Mounts, func(m swarm.Mount) bool {
			data := m.WrittenData(after.Name)
			return data != "" && slices.ContainsFunc(b.Task.Mounts, func(n swarm.Mount) bool { return n.WrittenData(after.Name) == data })
		})
	}
	for _, same := range []func(a, b swarm.Service) bool{sameData, sameProgram} {
		matches := func(service swarm.Service, among []swarm.Service) []swarm.Service {
			return slices.DeleteFunc(slices.Clone(among), func(other swarm.Service) bool { return !same(service, other) })
		}
		for _, old := range slices.Clone(removed) {
			if next := matches(old, added); len(next) == 1 && len(matches(next[0], removed)) == 1 {
				renames = append(renames, swarm.ServiceRename{From: old.Name, To: next[0].Name})
				removed = slices.DeleteFunc(removed, func(s swarm.Service) bool { return s.Name == old.Name })
				added = slices.DeleteFunc(added, func(s swarm.Service) bool { return s.Name == next[0].Name })
			}
		}
	}
	return renames
}

// servicesOnlyIn leaves out pre_start steps, which have the volumes and the image of their service.
func servicesOnlyIn(stack, other *swarm.Stack) (only []swarm.Service) {
	for _, service := range stack.Services {
		if _, shared := other.Service(service.Name); !shared && service.PreStart == nil {
			only = append(only, service)
		}
	}
	return only
}

func sameProgram(a, b swarm.Service) bool {
	// A built image is named after its service.
	sameImage := a.Task.Image == b.Task.Image || a.Build != nil && reflect.DeepEqual(a.Build, b.Build)
	return sameImage && slices.Equal(a.Task.Entrypoint, b.Task.Entrypoint) && slices.Equal(a.Task.Command, b.Task.Command) &&
		maps.Equal(a.Task.Env, b.Task.Env)
}

// Names returns a service's name, followed by its former ones. A name that the current stack uses again
// keeps its logs.
func Names(service string, renames []swarm.ServiceRename, current *swarm.Stack) []string {
	names := []string{service}
	for i := 0; i < len(names); i++ {
		for _, r := range renames {
			if _, used := current.Service(r.From); r.To == names[i] && !used && !slices.Contains(names, r.From) {
				names = append(names, r.From)
			}
		}
	}
	return names
}
