package reconciler

import (
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// A Destination is what a stack goes to: each service as Advance wants it, and
// those that must go but are still there as they were. Replicas are those of the
// content, not of an operator's scale.
type Destination struct {
	swarm.Stack
	Going []string // the services that must go
}

// Keeps reports whether a service is there when the stack has arrived.
func (d Destination) Keeps(service string) bool {
	_, known := d.Service(service)
	return known && !slices.Contains(d.Going, service)
}

// Target returns what the stack goes to now.
func Target(view View) Destination {
	s := newStep(view, view.Record.Rollout.Began)
	if !view.Record.Removing && s.corrupt() == "" {
		s.begin()
	}

	target := Destination{Stack: swarm.Stack{Name: view.Record.Name}}
	for _, sv := range s.services {
		switch present := slices.ContainsFunc(sv.all(), func(st *replica) bool { return st.any((*task).live) }); {
		case sv.want != nil && !view.Record.Removing:
			target.Services = append(target.Services, *sv.want)
		case present && sv.from != nil:
			target.Services, target.Going = append(target.Services, *sv.from), append(target.Going, sv.from.Name)
		case present && sv.to != nil:
			target.Services, target.Going = append(target.Services, *sv.to), append(target.Going, sv.to.Name)
		}
	}

	from, to := view.Healthy, s.content(s.rollout.To)
	if s.rollout.Phase == swarm.PhaseRolledBack || to == nil {
		to = from
	}
	if from == nil {
		from = to
	}
	if to != nil {
		target.Networks = union(to.Networks, from.Networks, func(n swarm.Network) string { return n.Name })
		target.Volumes = union(to.Volumes, from.Volumes, func(v swarm.Volume) string { return v.Name })
	}
	return target
}
