package quorum

import (
	"maps"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// Candidates returns the sets of services that look like the members of one cluster but are in no
// group. Such services have the same image and one replica, keep data, and either have numbered names
// (mongo1, mongo2) or mention each other. The sets and their names are sorted.
func Candidates(stack *swarm.Stack) (sets [][]string) {
	if stack == nil {
		return nil
	}
	byImage := make(map[string][]*swarm.Service)
	for i := range stack.Services {
		if service := &stack.Services[i]; service.Quorum == "" && service.Mode == swarm.Replicated && service.Replicas == 1 &&
			service.Schedule.Line == "" && keepsData(service) {
			byImage[service.Task.Image] = append(byImage[service.Task.Image], service)
		}
	}
	for _, image := range slices.Sorted(maps.Keys(byImage)) {
		var set []string
		for _, service := range byImage[image] {
			if slices.ContainsFunc(byImage[image], func(other *swarm.Service) bool { return arePeers(service, other) }) {
				set = append(set, service.Name)
			}
		}
		if len(set) > 1 {
			sets = append(sets, set)
		}
	}
	return sets
}

func keepsData(service *swarm.Service) bool {
	_, anonymous := service.AnonymousData()
	return anonymous || service.WritesFolders() || slices.ContainsFunc(service.Task.Mounts, isNamedVolume)
}

func isNamedVolume(m swarm.Mount) bool { return m.Kind == swarm.MountVolume && m.Source != "" }

// arePeers excludes services that share a volume, such as an application and its worker.
func arePeers(a, b *swarm.Service) bool {
	shared := slices.ContainsFunc(a.Task.Mounts, func(m swarm.Mount) bool {
		return isNamedVolume(m) && slices.ContainsFunc(b.Task.Mounts, func(o swarm.Mount) bool { return isNamedVolume(o) && o.Source == m.Source })
	})
	return a != b && !shared && (stem(a.Name) == stem(b.Name) || mentions(a, b.Name) && mentions(b, a.Name))
}

// stem returns a service's name without its number.
func stem(name string) string { return strings.TrimRight(name, "0123456789-_") }

func mentions(service *swarm.Service, name string) bool {
	texts := slices.Concat(service.Task.Entrypoint, service.Task.Command, slices.Collect(maps.Values(service.Task.Env)))
	return slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(text, name) })
}
