package runtime

import (
	"context"
	"path/filepath"
	"slices"

	"github.com/containerd/errdefs"
	specs "github.com/opencontainers/runtime-spec/specs-go"

	"github.com/gitswarm/gitswarm/swarm"
)

// shareAnonymousVolumes gives a per_replica pre_start step the anonymous volumes of the container
// that it prepares. The step's other mounts take precedence.
func (r *Runtime) shareAnonymousVolumes(ctx context.Context, b *blueprint, mounts []specs.Mount) ([]specs.Mount, error) {
	if b.VolumesOf == "" {
		return mounts, nil
	}
	_, anonymous, err := r.mountedBy(ctx, b.VolumesOf)
	if errdefs.IsNotFound(err) { // a replica with a static address is created only when the address is free
		return mounts, nil
	}
	if err == nil {
		err = writeRecord(filepath.Join(r.dir(b.id), preparesFile), []byte(b.VolumesOf))
	}
	if err != nil {
		return nil, environmentError("share volumes: %w", err)
	}
	for _, target := range sortedKeys(anonymous) {
		cover := b.Spec.CoverOf(target)
		overridden := cover.Target == target && (cover.Mount == nil || !cover.Mount.Anonymous())
		switch i := slices.IndexFunc(mounts, func(m specs.Mount) bool { return m.Destination == target }); {
		case overridden:
		case i >= 0:
			mounts[i].Source = anonymous[target]
		default: // a VOLUME of the replica's image
			options := bindOptions(swarm.Mount{Kind: swarm.MountVolume})
			mounts = append(mounts, specs.Mount{Type: "bind", Source: anonymous[target], Destination: target, Options: options})
		}
	}
	return mounts, nil
}
