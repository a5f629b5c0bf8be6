package runtime

import (
	"context"
	"fmt"
	"path"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// WritableMounts returns the host paths that a task's container can write to, by their paths in the container.
func (r *Runtime) WritableMounts(ctx context.Context, id swarm.TaskID) (map[string]string, error) {
	l, err := r.alive(id)
	if err != nil {
		return nil, err
	}
	spec, err := l.container.Spec(r.namespaced(ctx))
	if err != nil {
		return nil, fmt.Errorf("read OCI spec: %w", err)
	}
	sources := make(map[string]string)
	for _, m := range spec.Mounts {
		if m.Type == "bind" && !slices.Contains(m.Options, "ro") {
			sources[path.Clean(m.Destination)] = m.Source
		}
	}
	return sources, nil
}
