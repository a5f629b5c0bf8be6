package runtime

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
	"github.com/gitswarm/gitswarm/nodeagent/internal/unwritten"
	"github.com/gitswarm/gitswarm/swarm"
)

// implicitFile is in a container's directory, and lists its implicit volumes. A container without it was created
// before the cluster had them. Its data is in its lineage or its writable layer until it is converted.
const implicitFile = "implicit.json"

func (p paths) implicitVolumesOf(id swarm.TaskID) (mounts []swarm.Mount, found bool, err error) {
	found, err = atomicfile.ReadJSON(filepath.Join(p.dir(containerID(id)), implicitFile), &mounts)
	return mounts, found, err
}

func (p paths) writeImplicitVolumes(id swarm.TaskID, mounts []swarm.Mount, options atomicfile.Options) error {
	return atomicfile.WriteJSON(filepath.Join(p.dir(containerID(id)), implicitFile), mounts, options)
}

// implicitDir returns the directory of an implicit volume, whose Source is its ID.
func (p paths) implicitDir(m swarm.Mount) string {
	name, _ := volumeDir(swarm.VolumeID(m.Source)) // creating a volume with an invalid name fails
	return filepath.Join(p.config.Dir, "volumes", name)
}

// FirstWrites receives a value when something has written to a volume that ExamineVolumes found unwritten.
func (v *volumeStore) FirstWrites() <-chan struct{} { return v.firstWrites }

func (v *volumeStore) noteFirstWrite(string) {
	select {
	case v.firstWrites <- struct{}{}:
	default:
	}
}

// ExamineVolumes reports which of a container's implicit volumes are written, and watches the others.
func (v *volumeStore) ExamineVolumes(ctx context.Context, id swarm.TaskID, implicit []swarm.Mount, files []swarm.File) (writes swarm.Writes, err error) {
	own := slices.DeleteFunc(slices.Clone(implicit), func(m swarm.Mount) bool { return m.Repository })
	if len(own) < len(implicit) {
		if writes, err = v.examineCheckouts(v.namespaced(ctx), id, implicit, files); err != nil || len(own) == 0 {
			writes.Examined = err == nil
			return writes, err
		}
	}
	if writes.Examined, err = v.convert(ctx, id, own); !writes.Examined {
		return writes, err
	}
	for i, m := range implicit {
		switch dir := v.implicitDir(m); {
		case m.Repository:
		case !pathExists(filepath.Join(dir, dataDir)): // not mounted, see mountableVolumes
		case !unwritten.Is(dir):
			writes.Written |= 1 << i
		case v.watcher != nil:
			v.watcher.Watch(dir)
		}
	}
	return writes, nil
}

// claimImplicitVolumes records the implicit volumes of a new container.
func (v *volumeStore) claimImplicitVolumes(ctx context.Context, b *blueprint) error {
	implicit := b.Spec.ImplicitVolumes()
	if len(implicit) == 0 {
		return nil
	}
	if err := v.writeImplicitVolumes(b.ID, implicit, atomicfile.Options{}); err != nil {
		return err
	}
	return v.convertLast(ctx, b.ID, b.Service, b.Slot, implicit)
}

// convertPredecessor is called before a container starts, when the one that it replaces has stopped.
func (v *volumeStore) convertPredecessor(ctx context.Context, id swarm.TaskID) error {
	implicit, found, err := v.implicitVolumesOf(id)
	if !found {
		return err
	}
	service, slot, err := v.replicaOf(ctx, id)
	if err != nil {
		return err
	}
	return v.convertLast(ctx, id, service, slot, implicit)
}

// convertLast converts the container that a replica ran before the given one.
func (v *volumeStore) convertLast(ctx context.Context, next swarm.TaskID, service swarm.ServiceID, slot int, implicit []swarm.Mount) error {
	all, err := v.list(ctx)
	all = slices.DeleteFunc(all, func(o Observed) bool {
		return o.Service != service || o.Slot != slot || o.ID == next || o.ID.IsPreStart() || o.Started.IsZero()
	})
	if err != nil || len(all) == 0 {
		return err
	}
	_, err = v.convert(ctx, slices.MaxFunc(all, func(a, b Observed) int { return a.Started.Compare(b.Started) }).ID, implicit)
	return err
}

// convert puts what a container without implicit volumes has at their paths into those volumes, and reports
// whether it has them now. Directories are renamed, which a running container does not notice. What has to be
// copied, from another file system or the writable layer, waits until the container has exited.
func (v *volumeStore) convert(ctx context.Context, id swarm.TaskID, implicit []swarm.Mount) (done bool, err error) {
	ctx, home := v.namespaced(ctx), v.dir(containerID(id))
	defer v.lockVolume(home)()
	if _, found, err := v.implicitVolumesOf(id); found || err != nil || !pathExists(home) {
		return found, err
	}
	mounted, own, err := v.mountedBy(ctx, id)
	if err != nil {
		return false, err
	}
	all, err := v.list(ctx)
	if err != nil {
		return false, err
	}
	exited := slices.ContainsFunc(all, func(o Observed) bool { return o.ID == id && o.State == StateExited })
	var ids []byte
	for _, m := range implicit {
		if point := mountPointOf(mounted, m.Target); point != "" && own[point] == "" {
			continue // it had other storage there
		}
		renamed, err := v.renameIntoVolume(ctx, id, own[m.Target], m, mounted)
		if err == nil && !renamed && exited {
			err = v.copyIntoVolume(ctx, id, m)
		}
		if err != nil || !renamed && !exited {
			return false, err
		}
		ids = append(ids, "\n"+m.Source...)
	}
	named, err := os.ReadFile(filepath.Join(home, volumesFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	if err := writeRecord(filepath.Join(home, volumesFile), append(named, ids...)); err != nil {
		return false, err
	}
	err = v.writeImplicitVolumes(id, implicit, atomicfile.Options{})
	return err == nil, err
}

// renameIntoVolume makes the lineage's directory that a container mounts a volume, and leaves a link in its place.
func (v *volumeStore) renameIntoVolume(ctx context.Context, id swarm.TaskID, source string, m swarm.Mount, mounted []string) (bool, error) {
	from, to := filepath.Dir(source), v.implicitDir(m)
	if !within(source, v.lineagesDir()) {
		return false, nil
	}
	defer v.lockVolume(filepath.Join(to, dataDir))()
	if info, err := os.Lstat(from); err != nil || !info.IsDir() { // it was renamed for another container of the lineage
		return true, nil
	}
	if pathExists(to) {
		return false, nil
	}
	if err := v.markIfLikeImage(ctx, id, from, m.Target, mounted); err != nil {
		return false, err
	}
	switch err := moveDir(from, to, 0o711); {
	case errors.Is(err, unix.EXDEV):
		return false, nil
	case err != nil:
		return false, err
	}
	return true, errors.Join(os.Chmod(to, 0o711), os.Symlink(to, from))
}

// markIfLikeImage marks a directory as unwritten if it has no files, or only those of a container's image. The
// mark is made first, so that it covers no write that the comparison has missed.
func (v *volumeStore) markIfLikeImage(ctx context.Context, id swarm.TaskID, dir, target string, mounted []string) error {
	if err := unwritten.Mark(dir); err != nil {
		return err
	}
	data := filepath.Join(dir, dataDir)
	written, err := treeHasFiles(data)
	if written {
		err = v.viewContainer(ctx, id, data, target, target, func(files, imageLayer string) (err error) {
			written, err = v.differs(ctx, imageLayer, target, files, mounted)
			return err
		})
	}
	if written || err != nil {
		unwritten.Unmark(dir)
	}
	return nil
}

// copyIntoVolume copies what an exited container has written at a path, unless the volume has data.
func (v *volumeStore) copyIntoVolume(ctx context.Context, id swarm.TaskID, m swarm.Mount) error {
	dir := v.implicitDir(m)
	defer v.lockVolume(filepath.Join(dir, dataDir))()
	isNew := !pathExists(filepath.Join(dir, dataDir))
	if !isNew && !unwritten.Is(dir) {
		return nil
	}
	data, err := v.CreateVolume(swarm.VolumeID(m.Source))
	if err == nil && isNew {
		err = unwritten.Mark(dir)
	}
	if err != nil {
		return err
	}
	return v.copyLayer(ctx, id, id, m.Target, place{volume: data}, false)
}

// treeHasFiles reports whether a tree has anything but directories, sockets and pipes.
func treeHasFiles(dir string) (found bool, err error) {
	err = filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) { // a container has just removed it
			return nil
		}
		if found = err == nil && entry.Type()&(fs.ModeDir|fs.ModeSocket|fs.ModeNamedPipe) == 0; found {
			return fs.SkipAll
		}
		return err
	})
	return found, err
}
