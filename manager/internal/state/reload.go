package state

import (
	"context"

	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// supersededSpecs loads the task specs of containers that still run an older revision. It covers
// only services that reload files in place. The spec that a container runs determines whether it
// can reload the new files.
func (s *Cluster) supersededSpecs(ctx context.Context, view reconciler.View) (map[swarm.Digest]*swarm.TaskSpec, error) {
	known := knownSpecs(view)
	if len(known) == 0 {
		return nil, nil
	}
	specs := make(map[swarm.Digest]*swarm.TaskSpec)
	for _, task := range view.Tasks {
		current, reloads := known[task.Service.Name()]
		if !reloads || current[task.Spec] || specs[task.Spec] != nil || !task.Status.State.Running() {
			continue
		}
		data, err := s.blobs.Get(ctx, task.Spec)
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
