package runtime

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
	"github.com/gitswarm/gitswarm/swarm"
)

// A replica's anonymous volumes that are not implicit volumes, such as caches and build output, belong to its
// lineage: the tasks that follow one another on this node, see swarm.Task.Lineage. A container claims volumes when it is created, and the lineage records
// them only when it starts. A container that never starts therefore changes nothing.

// lineageFile is in a lineage's directory, where it records the volumes, and in a container's, where it
// holds the claim.
const lineageFile = "lineage.json"

type lineage struct {
	ID      swarm.TaskID      `json:"id"`
	Spec    swarm.Digest      `json:"spec"`    // of the container that started last
	Volumes []anonymousVolume `json:"volumes"` // those of Spec come first
}

type anonymousVolume struct {
	Target string       `json:"target"`
	Image  swarm.Digest `json:"image,omitempty"` // set for build output, which no other image takes over
	Dir    string       `json:"dir"`             // ID of the container that created it, a dot and a number
	Spec   swarm.Digest `json:"spec"`            // of the last container that started with it
}

func (a anonymousVolume) samePlace(other anonymousVolume) bool {
	return a.Target == other.Target && a.Image == other.Image
}

func (p paths) lineagesDir() string { return filepath.Join(p.config.Dir, "anonymous") }

// LineageDir returns the directory with the scratch volumes of a lineage. It may not exist.
func (p paths) LineageDir(id swarm.TaskID) string {
	return filepath.Join(p.lineagesDir(), containerID(id))
}

// readLineage returns the zero lineage if dir has none.
func readLineage(dir string) (l lineage, err error) {
	_, err = atomicfile.ReadJSON(filepath.Join(dir, lineageFile), &l)
	return l, err
}

func (l lineage) write(dir string, options atomicfile.Options) error {
	return atomicfile.WriteJSON(filepath.Join(dir, lineageFile), l, options)
}

// claimAnonymousVolumes returns the directories of a replica's writable anonymous volumes, by target.
// It takes over those of the replica's last container. A volume that this container did not mount is
// stale, and only a rollback to the spec that last used it gets it back.
func (v *volumeStore) claimAnonymousVolumes(ctx context.Context, b *blueprint, im *image) (map[string]string, error) {
	if b.Lineage == "" {
		return nil, nil
	}
	home := v.LineageDir(b.Lineage)
	defer v.lockVolume(home)()
	known, err := readLineage(home)
	if err != nil {
		return nil, environmentError("read anonymous volumes: %w", err)
	}
	claim, dirs := lineage{ID: b.Lineage, Spec: b.SpecDigest}, map[string]string{}
	for i, m := range b.Spec.Mounts {
		if !m.Anonymous() || m.ReadOnly {
			continue
		}
		volume := anonymousVolume{Target: m.Target, Dir: b.id + "." + strconv.Itoa(i), Spec: b.SpecDigest}
		if swarm.IsBuildOutput(m.Target) {
			volume.Image = b.Spec.Manifest
		}
		at := slices.IndexFunc(known.Volumes, func(old anonymousVolume) bool {
			return old.samePlace(volume) && (old.Spec == known.Spec || old.Spec == b.SpecDigest)
		})
		if at >= 0 {
			volume.Dir = known.Volumes[at].Dir
		}
		dirs[m.Target] = filepath.Join(home, volume.Dir, dataDir)
		if at < 0 || !pathExists(dirs[m.Target]) {
			if err := v.createAnonymousVolume(ctx, im, m, dirs[m.Target]); err != nil {
				return nil, err
			}
		}
		claim.Volumes = append(claim.Volumes, volume)
	}
	if len(claim.Volumes) == 0 && known.ID == "" {
		return nil, nil
	}
	if err := claim.write(v.dir(b.id), atomicfile.Options{NoSync: true}); err != nil { // a reboot creates the container again
		return nil, environmentError("claim anonymous volumes: %w", err)
	}
	return dirs, nil
}

// createAnonymousVolume creates a directory with what the image has at the mount's target.
func (v *volumeStore) createAnonymousVolume(ctx context.Context, im *image, m swarm.Mount, dir string) error {
	err := os.MkdirAll(filepath.Dir(dir), 0o700)
	if err == nil && !pathExists(dir) {
		err = errors.Join(os.Mkdir(dir, 0o755), os.Chmod(dir, 0o755)) // whatever the daemon's umask is
	}
	if err == nil && !m.NoCopy {
		err = v.fill(ctx, im, m.Target, place{volume: dir})
	}
	if err != nil {
		return environmentError("create anonymous volume for %s: %w", m.Target, err)
	}
	return nil
}

// takeOverAnonymousVolumes is called when a container starts. A per_replica pre_start step takes the
// volumes over on behalf of the container that it prepares.
func (v *volumeStore) takeOverAnonymousVolumes(ctx context.Context, id swarm.TaskID) error {
	if prepared, err := os.ReadFile(filepath.Join(v.dir(containerID(id)), preparesFile)); err == nil {
		id = swarm.TaskID(prepared)
	}
	if err := errors.Join(v.convertPredecessor(ctx, id), v.recordAnonymousVolumes(ctx, id)); err != nil {
		return environmentError("take over anonymous volumes: %w", err)
	}
	return nil
}

// recordAnonymousVolumes makes the volumes that a container has claimed those of its lineage. It must
// be called before anything writes to them.
func (v *volumeStore) recordAnonymousVolumes(ctx context.Context, id swarm.TaskID) error {
	next, err := readLineage(v.dir(containerID(id)))
	if err != nil || next.ID == "" {
		return err
	}
	home := v.LineageDir(next.ID)
	defer v.lockVolume(home)()
	known, err := readLineage(home)
	if err != nil {
		return err
	}
	containers, err := v.list(ctx)
	if err != nil {
		return err
	}
	if known.ID == "" && slices.ContainsFunc(containers, func(o Observed) bool { return o.ID == next.ID && o.State == StateExited }) {
		if err := v.copyFromFirstContainer(ctx, id, next); err != nil {
			return err
		}
	}
	claimed := next.Volumes
	for _, old := range known.Volumes { // the others stay for a rollback, as long as the task history has their spec
		retained := slices.ContainsFunc(containers, func(o Observed) bool { return o.SpecDigest == old.Spec })
		if retained && old.Spec != next.Spec && !slices.ContainsFunc(claimed, old.samePlace) {
			next.Volumes = append(next.Volumes, old)
		}
	}
	if next.Spec == known.Spec && slices.Equal(next.Volumes, known.Volumes) {
		return nil
	}
	return next.write(home, atomicfile.Options{})
}

// copyFromFirstContainer fills a lineage's first volumes with what its first container wrote at their
// paths. That container had no such volumes, for example because an earlier release created it.
func (v *volumeStore) copyFromFirstContainer(ctx context.Context, id swarm.TaskID, claim lineage) error {
	for _, volume := range claim.Volumes {
		if volume.Image != "" {
			continue
		}
		at := place{volume: filepath.Join(v.LineageDir(claim.ID), volume.Dir, dataDir)}
		if err := v.copyLayer(ctx, claim.ID, id, volume.Target, at, false); err != nil && !errdefs.IsNotFound(err) {
			return fmt.Errorf("copy %s from %s: %w", volume.Target, claim.ID, err)
		}
	}
	return nil
}

// SaveAnonymousVolumes must be called before a task's exited container is removed in order to create it
// again. If an earlier release created the container, it copies the data to the task's lineage.
func (r *Runtime) SaveAnonymousVolumes(ctx context.Context, c Container) error {
	ctx = r.namespaced(ctx)
	t, unlock := r.lock(c.ID)
	defer unlock()
	if implicit := c.Spec.ImplicitVolumes(); len(implicit) > 0 {
		_, err := r.convert(ctx, c.ID, implicit)
		return err
	}
	if c.Lineage != c.ID || !pathExists(r.dir(t.cid)) || pathExists(filepath.Join(r.LineageDir(c.Lineage), lineageFile)) {
		return nil
	}
	name, err := imageName(c.Spec.Image, c.Spec.Manifest)
	if err != nil {
		return err
	}
	im, err := r.image(ctx, name)
	if err != nil {
		return err
	}
	b := &blueprint{Container: c, id: t.cid, image: im.config}
	if err := r.addImplicitMounts(ctx, b, im); err != nil {
		return err
	}
	if _, err := r.claimAnonymousVolumes(ctx, b, im); err != nil {
		return err
	}
	return r.recordAnonymousVolumes(ctx, c.ID)
}

// PruneAnonymousVolumes deletes the anonymous volumes that no task can use any more. The function
// returns the lineages of all of the node's tasks, including those that have ended.
func (r *Runtime) PruneAnonymousVolumes(lineages func() []swarm.TaskID) error {
	entries, err := os.ReadDir(r.lineagesDir())
	if errors.Is(err, os.ErrNotExist) || err == nil && len(entries) == 0 {
		return nil
	}
	live := map[string]bool{}
	for _, id := range lineages() { // after the listing, so that every directory's task is known
		live[containerID(id)] = true
	}
	for _, entry := range entries {
		home := filepath.Join(r.lineagesDir(), entry.Name())
		if live[entry.Name()] {
			err = errors.Join(err, r.pruneLineage(home))
		} else {
			err = errors.Join(err, os.RemoveAll(home))
		}
	}
	return err
}

// pruneLineage deletes the volumes that a lineage does not record, unless their creator may still start.
func (v *volumeStore) pruneLineage(home string) error {
	defer v.lockVolume(home)()
	entries, err := os.ReadDir(home)
	entries = slices.DeleteFunc(entries, func(entry os.DirEntry) bool {
		creator, _, _ := strings.Cut(entry.Name(), ".")
		return !entry.IsDir() || pathExists(v.dir(creator))
	})
	if err != nil || len(entries) == 0 {
		return err
	}
	known, err := readLineage(home)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		if !slices.ContainsFunc(known.Volumes, func(volume anonymousVolume) bool { return volume.Dir == entry.Name() }) {
			err = errors.Join(err, os.RemoveAll(filepath.Join(home, entry.Name())))
		}
	}
	return err
}
