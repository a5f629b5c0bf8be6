package usagequery

import (
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/usage"
	"github.com/gitswarm/gitswarm/swarm"
)

// AccessLog selects the requests of a stack, or of one of its services. Reverse proxies log a request under the
// names of its time, so the former names count too.
type AccessLog struct {
	Stack   Stack
	Service string // its current name; empty selects all
}

// Targets returns the stacks and services to read, as in swarm.LogQuery.Access.
func (l AccessLog) Targets() (targets []string) {
	services := []string{l.Service}
	for _, rename := range l.Stack.renames {
		if l.selects(swarm.NewServiceID(l.Stack.Selector.Stack, rename.From)) {
			services = append(services, rename.From)
		}
	}
	for _, name := range l.Stack.Names {
		if l.Service == "" {
			targets = append(targets, string(name.Name))
			continue
		}
		for _, service := range services {
			targets = append(targets, string(swarm.NewServiceID(name.Name, service)))
		}
	}
	slices.Sort(targets)
	return slices.Compact(targets)
}

// Contains reports whether a request is selected. A former name of the stack may be another stack's by now.
func (l AccessLog) Contains(service swarm.ServiceID, at time.Time) bool {
	names := usage.Range{Stack: &l.Stack.Selector, Names: l.Stack.Names}
	named := service.Stack() == l.Stack.Selector.Stack ||
		names.Selects(usage.Key{Service: service}, usage.Window{Since: at, Until: at.Add(1)})
	return named && l.selects(service)
}

func (l AccessLog) selects(service swarm.ServiceID) bool {
	return l.Service == "" || l.Stack.nameOf(usage.Key{Service: service}) == l.Service
}
