package reconciler

import "github.com/gitswarm/gitswarm/swarm"

// StartFirst returns the services whose new tasks start beside the ones they replace, each with the
// spec of those tasks. The placement of a task must assume the order that Advance will follow.
func StartFirst(view View) map[string]swarm.Digest {
	s := newStep(view, view.Record.Rollout.Began)
	if !view.Record.Removing && s.corrupt() == "" {
		s.begin()
	}
	return s.startFirst()
}

// PlannedStartFirst is StartFirst for the rollout that Diff describes.
func PlannedStartFirst(view View) map[string]swarm.Digest {
	record := &view.Record
	record.Rollout = swarm.Rollout{From: record.Healthy, To: record.Accepted, Phase: swarm.PhaseWaiting}
	return newStep(view, record.Rollout.Began).startFirst()
}

func (s *comparison) startFirst() map[string]swarm.Digest {
	specs := make(map[string]swarm.Digest)
	for _, sv := range s.services {
		if sv.want != nil && s.order(&replica{service: sv}, sv.goal()) == swarm.StartFirst {
			specs[sv.name] = sv.want.Spec
		}
	}
	return specs
}
