package runtime

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
	"github.com/gitswarm/gitswarm/swarm"
)

// originsFile records where a volume's initial data came from. The file is next to the volume's
// data directory, so containers do not see it.
const originsFile = "_origins"

// origin identifies the container data that was copied into a volume, or a subpath of it, as its
// initial contents. originsFile holds one origin per subpath and service.
type origin struct {
	Service swarm.ServiceID `json:"service"`
	Spec    swarm.Digest    `json:"spec"`             // spec of the container that wrote the data
	Target  string          `json:"target"`           // path of the data in that container
	Whole   bool            `json:"whole"`            // the copy completed; otherwise it restarts
	Shared  bool            `json:"shared,omitempty"` // other containers used the destination before the copy
}

// originKey returns the key of an origin in originsFile. subpathOf extracts the subpath from it.
func originKey(sub string, service swarm.ServiceID) string { return sub + "\x00" + string(service) }

func subpathOf(key string) string {
	sub, _, _ := strings.Cut(key, "\x00")
	return sub
}

func readOrigins(volume string) (map[string]origin, error) {
	origins := map[string]origin{}
	if _, err := atomicfile.ReadJSON(filepath.Join(filepath.Dir(volume), originsFile), &origins); err != nil {
		return nil, fmt.Errorf("read data origins of volume %s: %w", volume, err)
	}
	return origins, nil
}

func writeOrigins(volume string, origins map[string]origin) error {
	data, err := json.Marshal(origins)
	if err != nil {
		return err
	}
	return writeRecord(filepath.Join(filepath.Dir(volume), originsFile), data)
}

// planInherit schedules a copy of the service's existing data into a volume or subpath. The data is
// read from the mount target in a previous container of the service. If there is no such container,
// nothing is scheduled.
//
// The destination must be empty, unless it was initialized from another service. In that case it
// receives the data of both services. The caller must hold the volume's lock.
func (v *volumeStore) planInherit(ctx context.Context, b *blueprint, target string, at place) error {
	origins, err := readOrigins(at.volume)
	if err != nil {
		return err
	}
	key, known, shared := originKey(at.sub, b.Service), false, false
	for _, k := range sortedKeys(origins) {
		switch sameService := origins[k].Service == b.Service; {
		case subpathOf(k) != at.sub:
		case sameService && origins[k].Whole:
			return nil
		case sameService:
			key, known = k, true
		default:
			shared = true
		}
	}
	if !known && !shared {
		if empty, err := at.isEmpty(); err != nil || !empty {
			return err
		}
		if shared, err = v.hasUsers(ctx, at.volume); err != nil { // they may write before the copy
			return err
		}
	}
	former, err := v.former(ctx, b.ID, b.Service, b.Slot, target, known)
	if err != nil || former == nil {
		return err
	}
	origins[key] = origin{
		Service: b.Service, Spec: former.SpecDigest, Target: filepath.Clean(target), Shared: shared || origins[key].Shared || len(at.folders) > 0, // placeholder directories must be kept
	}
	return writeOrigins(at.volume, origins)
}

// hasUsers reports whether any container mounts the named volume.
func (v *volumeStore) hasUsers(ctx context.Context, volume string) (bool, error) {
	name, err := filepath.Rel(filepath.Join(v.config.Dir, "volumes"), filepath.Dir(volume))
	if err != nil {
		return false, err
	}
	users, err := v.volumeUsers(ctx, true)
	return len(users[swarm.VolumeID(name)]) > 0, err
}

// rollbackMounts returns the extra volumes that a container needs after a rollback. A later
// revision may have added a volume and moved the service's data into it, or been about to. The
// restored revision does not mount that volume, so its container would otherwise start without the
// data.
func (v *volumeStore) rollbackMounts(ctx context.Context, b *blueprint) ([]swarm.Mount, error) {
	root := filepath.Join(v.config.Dir, "volumes")
	paths, err := filepath.Glob(filepath.Join(root, "*", "*", originsFile))
	if err != nil {
		return nil, environmentError("list volumes: %w", err)
	}
	var mounts []swarm.Mount
	for _, path := range paths {
		if strings.HasPrefix(path, root+"/.") { // the staged copy of a restore
			continue
		}
		origins, err := readOrigins(filepath.Join(filepath.Dir(path), dataDir))
		if err != nil {
			return nil, environmentError("%w", err)
		}
		volume, err := filepath.Rel(root, filepath.Dir(path))
		if err != nil {
			return nil, environmentError("list volumes: %w", err)
		}
		for _, key := range sortedKeys(origins) {
			from, sub := origins[key], subpathOf(key)
			if from.Service != b.Service || from.Spec != b.SpecDigest {
				continue
			}
			if !from.Whole {
				former, err := v.former(ctx, b.ID, b.Service, b.Slot, from.Target, true)
				if err != nil {
					return nil, environmentError("find existing data of %s at %s: %w", b.Service, from.Target, err)
				}
				if former == nil || former.Slot != b.Slot {
					continue // this replica wrote no data
				}
			}
			mounts = append(mounts, swarm.Mount{
				Kind: swarm.MountVolume, Source: volume, Target: from.Target, Subpath: sub, MakeSubpath: sub != "",
			})
		}
	}
	return mounts, nil
}
