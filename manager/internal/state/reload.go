package state

import (
	"context"

	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// supersededSpecs loads the task specs of containers that still run an older revision. It covers
// services that reload files in place, because the spec determines whether a container can reload
// the new files. It also covers removed single writers, whose data another service may need.
func (s *Cluster) supersededSpecs(ctx context.Context, view reconciler.View) (map[swarm.Digest]*swarm.TaskSpec, error) {
	known := knownSpecs(view)
	specs := make(map[swarm.Digest]*swarm.TaskSpec)
	for _, task := range view.Tasks {
		current, reloads := known[task.Service.Name()]
		needed := reloads && !current[task.Spec] || isSupersededWriter(view, task)
		if !needed || specs[task.Spec] != nil || !task.Status.State.Running() {
			continue
		}
		data, err := s.blobs.Get(ctx, task.Spec)
		if err != nil && !reloads { // without its spec, a writer stops before any other starts
			continue
		}
		if err != nil {
			return nil, err
		}
		spec := new(swarm.TaskSpec)
		if err := codec.Decode(data, spec); err != nil {
			return nil, err
		}
		specs[task.Spec] = spec
	}
	return specs, nil
}

func isSupersededWriter(view reconciler.View, task swarm.Task) bool {
	if !task.Exclusive || view.Accepted == nil {
		return false
	}
	_, stays := view.Accepted.Service(task.Service.Name())
	healthy, _ := view.Healthy.Service(task.Service.Name())
	return !stays && healthy.Spec != task.Spec
}

// knownSpecs returns the accepted and healthy spec digests of each service that reloads files in
// place, keyed by service name.
func knownSpecs(view reconciler.View) map[string]map[swarm.Digest]bool {
	known := make(map[string]map[swarm.Digest]bool)
	if view.Accepted == nil {
		return nil
	}
	for i := range view.Accepted.Services {
		service := &view.Accepted.Services[i]
		if service.OnChange.Signal != "" {
			healthy, _ := view.Healthy.Service(service.Name)
			known[service.Name] = map[swarm.Digest]bool{service.Spec: true, healthy.Spec: true}
		}
	}
	return known
}
