package runtime

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/distribution/reference"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
	"github.com/gitswarm/gitswarm/nodeagent/internal/unwritten"
	"github.com/gitswarm/gitswarm/swarm"
)

// A volume that was filled from an image follows that service's image for as long as nothing writes to it.
// Its files are replaced in place when a container starts, so other services that mount it see them too.

const (
	// imageSourceFile holds a volume's imageSource, next to its data directory. In a container's directory, it holds
	// the imageSource of each volume for which the container provides the files, by the volume's directory.
	imageSourceFile = "image.json"
	// imageManifestFile lists the files that a volume got from that image.
	imageManifestFile = "image-files"
)

// imageSource is a directory of an image.
type imageSource struct {
	Service    swarm.ServiceID `json:"service,omitempty"` // empty if the volume has no files of an image
	Repository string          `json:"repository,omitempty"`
	Layer      string          `json:"layer,omitempty"` // the image's top layer
	Target     string          `json:"target,omitempty"`

	// Compared has the services whose images are known not to be the source of the volume's files.
	Compared []swarm.ServiceID `json:"compared,omitempty"`
}

func readImageSource[T any](dir string) (value T) {
	_, _ = atomicfile.ReadJSON(filepath.Join(dir, imageSourceFile), &value) // a volume without it keeps its files
	return value
}

func writeImageSource(dir string, value any) error {
	return atomicfile.WriteJSON(filepath.Join(dir, imageSourceFile), value, atomicfile.Options{NoSync: true})
}

func recordImageFiles(volumeDir string, source imageSource, files unwritten.Manifest) error {
	return errors.Join(files.Save(filepath.Join(volumeDir, imageManifestFile)), writeImageSource(volumeDir, source))
}

// provideImageFiles fills an empty place from a new container's image, and notes whether the container provides
// the files of the volume. The caller must hold the volume's lock.
func (v *volumeStore) provideImageFiles(ctx context.Context, b *blueprint, im *image, target string, at place) error {
	empty, err := at.isEmpty()
	if err == nil {
		err = v.fill(ctx, im, target, at)
	}
	if err != nil || filepath.Clean(at.sub) != "." || b.Spec.ForRestore() {
		return err
	}
	dir := filepath.Dir(at.volume)
	own := imageSource{Service: b.Service, Layer: im.top, Target: filepath.Clean(target)}
	if ref, err := reference.ParseNormalizedNamed(b.Spec.Image); err == nil {
		own.Repository = ref.Name()
	}
	if err := v.findImageSource(ctx, b, dir, own, empty); err != nil { // as on a full disk
		v.log.Warn("failed to record which image a volume's files come from", "volume", dir, "err", err)
	}
	if succeeds, err := v.succeeds(ctx, b, own, readImageSource[imageSource](dir)); err != nil || !succeeds {
		return err
	}
	provided := readImageSource[map[string]imageSource](v.dir(b.id))
	if provided == nil {
		provided = map[string]imageSource{}
	}
	provided[dir] = own
	return writeImageSource(v.dir(b.id), provided)
}

// findImageSource records the source of a volume that has just been filled. For a volume that an earlier release
// filled, it compares the files with the image that the service ran last.
func (v *volumeStore) findImageSource(ctx context.Context, b *blueprint, dir string, own imageSource, wasEmpty bool) error {
	known := readImageSource[imageSource](dir)
	if !wasEmpty && (known.Service != "" || slices.Contains(known.Compared, b.Service)) {
		return nil
	}
	if wasEmpty {
		if files, err := unwritten.List(filepath.Join(dir, dataDir)); err != nil || len(files.Files) > 0 {
			return errors.Join(err, recordImageFiles(dir, own, files))
		}
	} else if found, err := v.compareWithLastImage(ctx, dir, own); err != nil || found {
		return err
	}
	if slices.Contains(known.Compared, b.Service) {
		return nil
	}
	return writeImageSource(dir, imageSource{Compared: append(known.Compared, b.Service)})
}

func (v *volumeStore) compareWithLastImage(ctx context.Context, dir string, source imageSource) (found bool, err error) {
	all, err := v.list(ctx)
	if err != nil {
		return false, err
	}
	all = slices.DeleteFunc(all, func(o Observed) bool { return o.Service != source.Service || o.ID.IsPreStart() })
	if len(all) > 0 {
		last := slices.MaxFunc(all, func(a, b Observed) int { return a.Started.Compare(b.Started) })
		if layer, err := v.client.SnapshotService(snapshotter).Stat(ctx, containerID(last.ID)); err == nil {
			source.Layer = layer.Parent
		}
	}
	err = v.viewImageAt(ctx, &image{top: source.Layer}, source.Target, func(inImage string) error {
		files, err := unwritten.List(inImage)
		for name, version := range files.Files {
			found = found || unwritten.VersionOf(filepath.Join(dir, dataDir, name)) == version
		}
		if err != nil || !found {
			return err
		}
		_, err = unwritten.MarkIfLike(dir, files)
		return errors.Join(err, recordImageFiles(dir, source, files))
	})
	return found, err
}

// succeeds reports whether a container's image is another version of the one that filled a volume. A service with
// the same repository takes over once the first one is gone, as after a rename.
func (v *volumeStore) succeeds(ctx context.Context, b *blueprint, own, first imageSource) (bool, error) {
	sameRepository := own.Repository == first.Repository
	switch {
	case own.Target != first.Target:
		return false, nil
	case own.Service == first.Service:
		return sameRepository || !b.ID.IsPreStart(), nil
	case !sameRepository:
		return false, nil
	}
	all, err := v.list(ctx)
	return !slices.ContainsFunc(all, func(o Observed) bool { return o.Service == first.Service }), err
}

// updateImageFiles gives the volumes that a starting container provides the files of its image.
func (v *volumeStore) updateImageFiles(ctx context.Context, id swarm.TaskID) error {
	provided := readImageSource[map[string]imageSource](v.dir(containerID(id)))
	for _, dir := range sortedKeys(provided) {
		if err := v.switchImage(ctx, id, dir, provided[dir]); err != nil {
			return environmentError("copy the image's %s into volume %s: %w", provided[dir].Target, filepath.Base(dir), err)
		}
	}
	return nil
}

// revertImageFiles is called when a container has ended. If it did not complete its work and an older one
// still runs, as after a failed start-first update, the volumes get the files of that one back.
func (v *volumeStore) revertImageFiles(ctx context.Context, exit Exit) error {
	provided := readImageSource[map[string]imageSource](v.dir(containerID(exit.ID)))
	if len(provided) == 0 || exit.Code == 0 && exit.ID.IsPreStart() {
		return nil
	}
	all, err := v.list(ctx)
	all = slices.DeleteFunc(all, func(o Observed) bool { return o.State != StateRunning || o.ID == exit.ID })
	slices.SortFunc(all, func(a, b Observed) int { return b.Started.Compare(a.Started) })
	for _, running := range all {
		for dir, source := range readImageSource[map[string]imageSource](v.dir(containerID(running.ID))) {
			if ended, shared := provided[dir]; shared && ended.Layer == readImageSource[imageSource](dir).Layer {
				delete(provided, dir) // the newest container decides
				err = errors.Join(err, v.switchImage(ctx, running.ID, dir, source))
			}
		}
	}
	return err
}

func (v *volumeStore) switchImage(ctx context.Context, id swarm.TaskID, dir string, to imageSource) error {
	data := filepath.Join(dir, dataDir)
	defer v.lockVolume(data)()
	if from := readImageSource[imageSource](dir); from.Layer == to.Layer || from.Service == "" {
		return nil
	}
	if !unwritten.Is(dir) {
		return v.findHiddenFiles(ctx, id, dir, to)
	}
	return v.withCopyOfImage(ctx, &image{top: to.Layer}, to.Target, data+".new", func(fresh string, files unwritten.Manifest) error {
		if err := syncFilesystem(fresh); err != nil { // or a power cut would leave empty files that count as data
			return err
		}
		return unwritten.Change(dir, func(mark *unwritten.Manifest) error {
			if mark == nil {
				return nil
			}
			if err := replaceImageFiles(data, fresh, files, *mark, v.mountPointsIn(ctx, data)); err != nil {
				return err
			}
			v.log.Info("replaced an image's files in a volume that nothing has written to", "volume", dir, "task", id)
			return recordImageFiles(dir, to, files)
		})
	})
}

// mountPointsIn returns the paths in a directory on which live containers have other mounts. Replacing or
// removing one would detach that mount; see mount_namespaces(7).
func (v *volumeStore) mountPointsIn(ctx context.Context, dir string) (names []string) {
	all, _ := v.list(ctx) // the worst outcome is a container that needs a restart
	for _, o := range all {
		if o.State == StateExited {
			continue
		}
		mounts, _ := v.mountsOf(ctx, o.ID)
		for _, outer := range mounts {
			for _, inner := range mounts {
				if outer.Source == dir && within(inner.Destination, filepath.Clean(outer.Destination)) {
					names = append(names, relativeTo(outer.Destination, inner.Destination))
				}
			}
		}
	}
	return names
}

// replaceImageFiles moves the files of fresh into an unwritten volume, and then removes its other files. Each
// file is replaced atomically. Existing directories keep their owners, which an entrypoint may have set.
func replaceImageFiles(data, fresh string, files, mark unwritten.Manifest, mountPoints []string) error {
	volume, err := os.OpenRoot(data)
	if err != nil {
		return err
	}
	defer volume.Close()
	remove := func(name string) {
		unchanged := unwritten.VersionOf(filepath.Join(data, name)) == mark.Files[name]
		if unchanged && !slices.Contains(mountPoints, name) && volume.Remove(name) == nil {
			mark.Set(name, "")
		}
	}
	for name := range mark.Files { // some are in the way, because a file becomes a directory or the reverse
		if _, err := os.Lstat(filepath.Join(fresh, name)); files.Files[name] == "" && !errors.Is(err, fs.ErrNotExist) {
			remove(name)
		}
	}
	err = filepath.WalkDir(fresh, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name := relativeTo(fresh, path)
		old, err := volume.Lstat(name)
		if err == nil && (old.IsDir() && entry.IsDir() || slices.Contains(mountPoints, name)) {
			return nil
		}
		if err == nil && old.IsDir() {
			removeEmptyDirs(volume, name)
		}
		if err := renameInto(volume, path, name); err != nil || !entry.IsDir() {
			return err
		}
		return fs.SkipDir
	})
	for name, version := range files.Files {
		if unwritten.VersionOf(filepath.Join(data, name)) == version {
			mark.Set(name, version)
		}
	}
	if err != nil {
		return err
	}
	for name := range mark.Files {
		if files.Files[name] != "" {
			continue
		}
		remove(name)
		isObsolete := func(dir string) bool {
			return !pathExists(filepath.Join(fresh, dir)) && !slices.Contains(mountPoints, dir)
		}
		for dir := filepath.Dir(name); isObsolete(dir) && volume.Remove(dir) == nil; {
			dir = filepath.Dir(dir)
		}
	}
	return nil
}

// removeEmptyDirs removes a directory if it has only other directories.
func removeEmptyDirs(root *os.Root, dir string) {
	entries, _ := fs.ReadDir(root.FS(), dir)
	for _, entry := range entries {
		if entry.IsDir() {
			removeEmptyDirs(root, filepath.Join(dir, entry.Name()))
		}
	}
	_ = root.Remove(dir) // the caller notices if it is still there
}

// renameInto moves a file or directory to a name below root. No link leads out of root.
func renameInto(root *os.Root, from, name string) error {
	parent, err := root.Open(filepath.Dir(name))
	if err != nil {
		return err
	}
	defer parent.Close()
	if err := unix.Renameat(unix.AT_FDCWD, from, int(parent.Fd()), filepath.Base(name)); err != nil {
		return fmt.Errorf("replace %s: %w", name, err)
	}
	return nil
}

func syncFilesystem(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	return unix.Syncfs(int(file.Fd()))
}
