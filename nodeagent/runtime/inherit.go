package runtime

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/containerd/containerd/v2/core/mount"
	cfs "github.com/containerd/continuity/fs"
	"github.com/containerd/errdefs"
	specs "github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/nodeagent/runtime/copytree"
	"github.com/gitswarm/gitswarm/swarm"
)

// A service that gets a volume where its containers had none has written there
// into its last container's own layer. The volume begins with that data: it is
// copied when the old container has ended and before the new one starts.

// former finds the container whose layer has what a service wrote at a path: the
// last one of the same slot, else of another one. There is none where that one
// had something mounted there. With an attempt behind it that already had the
// volume, the container is the last one before.
func (v *volumeStore) former(ctx context.Context, but swarm.TaskID, service swarm.ServiceID, slot int, target string, again bool) (*Observed, error) {
	all, err := v.list(ctx)
	if err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(o Observed) bool {
		return o.Service != service || o.ID == but || o.ID.IsPreStart() || o.Started.IsZero()
	})
	slices.SortFunc(all, func(x, y Observed) int {
		if own := x.Slot == slot; own != (y.Slot == slot) {
			if own {
				return -1
			}
			return 1
		}
		return cmp.Or(y.Started.Compare(x.Started), cmp.Compare(x.ID, y.ID))
	})
	for i := range all {
		mounted, own, err := v.mountedBy(ctx, all[i].ID)
		if errdefs.IsNotFound(err) {
			continue // it was removed since it was listed, and what it wrote with it
		}
		if err != nil {
			return nil, err
		}
		point := mountPointOf(mounted, target)
		switch {
		case point == "" || own[point] != "" || v.writtenPath(all[i].ID, point, target) != "":
			return &all[i], nil
		case !again:
			return nil, nil
		}
	}
	return nil, nil
}

// relabel gives containers the current name of their service, so that a successor finds their data.
func (r *Runtime) relabel(ctx context.Context, ids []swarm.TaskID, service swarm.ServiceID) error {
	for _, id := range ids {
		container, err := r.client.LoadContainer(ctx, containerID(id))
		if err == nil {
			_, err = container.SetLabels(ctx, map[string]string{serviceLabel: string(service)})
		}
		if err != nil && !errdefs.IsNotFound(err) {
			return environmentError("rename the service of container %s: %w", id, err)
		}
	}
	return nil
}

// mountedBy lists where a container has something mounted. What is its own, volumes
// without a name, is as much its data as its layer: own has their folders by target.
func (v *volumeStore) mountedBy(ctx context.Context, id swarm.TaskID) (targets []string, own map[string]string, err error) {
	mounts, err := v.mountsOf(ctx, id)
	if err != nil {
		return nil, nil, err
	}
	implicit, _, err := v.implicitVolumesOf(id)
	if err != nil {
		return nil, nil, err
	}
	own = make(map[string]string)
	for _, m := range mounts {
		target := filepath.Clean(m.Destination)
		targets = append(targets, target)
		delete(own, target)
		m.Source = v.relocated(m.Source)
		isImplicit := slices.ContainsFunc(implicit, func(i swarm.Mount) bool { return m.Source == filepath.Join(v.implicitDir(i), dataDir) })
		if isImplicit || within(m.Source, filepath.Join(v.dir(containerID(id)), "volumes")) || within(m.Source, v.lineagesDir()) {
			own[target] = m.Source
		}
	}
	return targets, own, nil
}

// relocated returns where a container's own directory is now. The container keeps the path that it was created
// with, although the data directory may have moved since. The rest of such a path has a container's ID.
func (p paths) relocated(source string) string {
	for _, dir := range []string{"/anonymous/", "/tasks/"} {
		if _, rest, found := strings.CutLast(source, dir); found && pathExists(p.config.Dir+dir+rest) {
			return p.config.Dir + dir + rest
		}
	}
	return source
}

func (v *volumeStore) mountsOf(ctx context.Context, id swarm.TaskID) ([]specs.Mount, error) {
	container, err := v.client.LoadContainer(v.namespaced(ctx), containerID(id))
	if err != nil {
		return nil, fmt.Errorf("find container of %s: %w", id, err)
	}
	spec, err := container.Spec(v.namespaced(ctx))
	if err != nil {
		return nil, fmt.Errorf("read container of %s: %w", id, err)
	}
	return spec.Mounts, nil
}

// mountPointOf returns which of a container's mount points covers a path, or "".
func mountPointOf(mounted []string, name string) string {
	var spec swarm.TaskSpec
	for _, target := range mounted {
		spec.Mounts = append(spec.Mounts, swarm.Mount{Target: target})
	}
	return spec.CoverOf(name).Target
}

// within reports whether a path lies below a folder.
func within(path, folder string) bool {
	return strings.HasPrefix(filepath.Clean(path), strings.TrimSuffix(folder, "/")+"/")
}

// inherit fills the places of a container's volumes that are to begin with what
// an earlier container wrote. What a copy that was cut short left there is
// removed first; the old container stays as it is.
func (v *volumeStore) inherit(ctx context.Context, id swarm.TaskID) error {
	mounted, err := os.ReadFile(filepath.Join(v.dir(containerID(id)), volumesFile))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return environmentError("read volumes of %s: %w", id, err)
	}
	for volume := range strings.FieldsSeq(string(mounted)) {
		name, err := volumeDir(swarm.VolumeID(volume))
		if err != nil {
			return err
		}
		if err := v.inheritVolume(ctx, id, filepath.Join(v.config.Dir, "volumes", name, dataDir)); err != nil {
			return environmentError("copy the service's existing data into volume %s: %w", volume, err)
		}
	}
	return nil
}

func (v *volumeStore) inheritVolume(ctx context.Context, id swarm.TaskID, volume string) error {
	defer v.lockVolume(volume)()
	origins, err := readOrigins(volume)
	if err != nil {
		return err
	}
	awaited := func(key string) bool { return !origins[key].Whole }
	if !slices.ContainsFunc(sortedKeys(origins), awaited) {
		return nil
	}
	service, slot, err := v.replicaOf(ctx, id)
	if err != nil {
		return err
	}
	for _, key := range sortedKeys(origins) {
		from := origins[key]
		if from.Whole {
			continue
		}
		if from, err = v.beginWith(ctx, id, service, slot, from, place{volume: volume, sub: subpathOf(key)}); err != nil {
			return err
		}
		if from == origins[key] {
			continue
		}
		origins[key] = from
		if err := writeOrigins(volume, origins); err != nil {
			return err
		}
	}
	return nil
}

// beginWith copies what a place is to begin with, before a task starts.
// Where that is for another replica to do, the task does not wait: the data is added
// later to what it writes.
func (v *volumeStore) beginWith(ctx context.Context, id swarm.TaskID, service swarm.ServiceID, slot int, from origin, at place) (origin, error) {
	if from.Service != service {
		from.Shared = true
		return from, nil
	}
	former, err := v.former(ctx, id, service, slot, from.Target, true)
	switch {
	case err != nil:
		return from, err
	case former != nil && former.State != StateExited && former.Slot != slot:
		from.Shared = true
		return from, nil
	case former != nil && former.State != StateExited:
		return from, fmt.Errorf("%s is still running and writing to the data; use order stop-first to stop it before the copy", former.ID)
	case former != nil:
		v.log.Info("copying data from previous container into volume", "volume", at.volume, "container", former.ID, "path", from.Target)
		if err := v.copyLayer(ctx, former.ID, id, from.Target, at, from.Shared); err != nil {
			return from, err
		}
		v.log.Info("copied data from previous container into volume", "volume", at.volume, "container", former.ID, "path", from.Target)
	}
	from.Whole = true
	return from, nil
}

// replicaOf tells whose container a task is.
func (v *volumeStore) replicaOf(ctx context.Context, id swarm.TaskID) (swarm.ServiceID, int, error) {
	all, err := v.list(ctx)
	if err != nil {
		return "", 0, err
	}
	for _, o := range all {
		if o.ID == id {
			return o.Service, o.Slot, nil
		}
	}
	return "", 0, fmt.Errorf("container of %s no longer exists", id)
}

// copyLayer replaces what a place holds by what a container has at target, if
// the container has written there. That includes its anonymous volumes below
// target, unless the next container mounts something else there. With shared,
// others write the place already: the copy is added to what they have.
func (v *volumeStore) copyLayer(ctx context.Context, former, next swarm.TaskID, target string, at place, shared bool) error {
	mounted, own, err := v.mountedBy(ctx, former)
	if err != nil {
		return err
	}
	hiding, _, err := v.mountedBy(ctx, next)
	if err != nil {
		return err
	}
	for _, point := range hiding {
		if within(point, target) {
			at.mountPoints = append(at.mountPoints, relativeTo(target, point))
		}
	}
	nested := slices.DeleteFunc(sortedKeys(own), func(point string) bool {
		return !within(point, target) || within(mountPointOf(hiding, point), target) || !pathExists(own[point])
	})

	fresh := at.volume + ".new"
	defer os.RemoveAll(fresh)
	wrote := len(nested) > 0
	point := mountPointOf(mounted, target)
	err = v.viewContainer(ctx, former, cmp.Or(own[point], v.writtenPath(former, point, target)), point, target, func(written, imageLayer string) (err error) {
		if !wrote {
			if wrote, err = v.differs(ctx, imageLayer, target, written, mounted); err != nil || !wrote {
				return err
			}
		}
		if err := os.RemoveAll(fresh); err != nil {
			return err
		}
		return copytree.Copy(ctx, written, fresh)
	})
	if err != nil || !wrote || !pathExists(fresh) {
		return err
	}
	for _, point := range nested {
		if err := graft(ctx, own[point], fresh, relativeTo(target, point)); err != nil {
			return err
		}
	}
	dropMountPoints(fresh, target, slices.DeleteFunc(mounted, func(point string) bool { return slices.Contains(nested, point) }))
	return at.replace(fresh, shared)
}

// viewContainer calls view with the directory that an exited container had at target, if there is one,
// and with the top layer of its image. If volume is set, target is in that volume, mounted at point.
func (v *volumeStore) viewContainer(ctx context.Context, id swarm.TaskID, volume, point, target string, view func(dir, imageLayer string) error) error {
	snapshots := v.client.SnapshotService(snapshotter)
	layer, err := snapshots.Stat(ctx, containerID(id))
	if err != nil {
		return fmt.Errorf("find the layer of %s: %w", id, err)
	}
	viewIn := func(path, name string) error {
		root, err := os.Open(path)
		if err != nil {
			return err
		}
		defer root.Close()
		dir, err := openIn(root, name, unix.O_PATH|unix.O_DIRECTORY)
		if errors.Is(err, os.ErrNotExist) || errors.Is(err, unix.ENOTDIR) {
			return nil
		}
		if err != nil {
			return err
		}
		defer dir.Close()
		return view(fmt.Sprintf("/proc/self/fd/%d/.", dir.Fd()), layer.Parent)
	}
	if volume != "" && pathExists(volume) {
		return viewIn(volume, relativeTo(point, target))
	}
	mounts, err := snapshots.Mounts(ctx, containerID(id))
	if err != nil {
		return fmt.Errorf("find the layer of %s: %w", id, err)
	}
	return mount.WithReadonlyTempMount(ctx, mounts, func(path string) error { return viewIn(path, target) })
}

// relativeTo returns the name that a path has in a folder that contains it.
func relativeTo(folder, path string) string {
	return filepath.Join(".", strings.TrimPrefix(filepath.Clean(path), filepath.Clean(folder)))
}

// graft copies a directory to the given name in a tree. No link leads out of the tree.
func graft(ctx context.Context, from, tree, name string) error {
	root, err := os.OpenRoot(tree)
	if err != nil {
		return err
	}
	defer root.Close()
	if err := errors.Join(root.RemoveAll(name), root.MkdirAll(filepath.Dir(name), 0o755)); err != nil {
		return err
	}
	parent, err := root.Open(filepath.Dir(name))
	if err != nil {
		return err
	}
	defer parent.Close()
	return copytree.Copy(ctx, from, fmt.Sprintf("/proc/self/fd/%d/%s", parent.Fd(), filepath.Base(name)))
}

// errDiffers ends a comparison at the first difference.
var errDiffers = errors.New("contents differ")

// differs reports whether a directory of a container has anything else than its
// image has there, but for the points that something was mounted on.
func (v *volumeStore) differs(ctx context.Context, parent, target, written string, mounted []string) (bool, error) {
	compare := func(image string) error {
		return cfs.Changes(ctx, image, written, func(kind cfs.ChangeKind, path string, info os.FileInfo, err error) error {
			if err != nil {
				return err
			}
			at := filepath.Join(target, path)
			point := slices.ContainsFunc(mounted, func(m string) bool { return m == at || within(m, at) })
			if point || at == filepath.Clean(target) || kind == cfs.ChangeKindUnmodified {
				return nil
			}
			return errDiffers
		})
	}
	err := v.pulled.viewImage(ctx, &image{top: parent}, func(root *os.File) error {
		had, err := openIn(root, target, unix.O_PATH|unix.O_DIRECTORY)
		if err != nil {
			return compare("") // the image has nothing there
		}
		defer had.Close()
		return compare(fmt.Sprintf("/proc/self/fd/%d/.", had.Fd()))
	})
	if errors.Is(err, errDiffers) {
		return true, nil
	}
	return false, err
}

// dropMountPoints removes from a copy the empty files and folders that were made
// to mount something on: a database refuses a folder that is not empty.
func dropMountPoints(dir, target string, mounted []string) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return
	}
	defer root.Close()
	for _, m := range mounted {
		if !within(m, target) {
			continue
		}
		name, err := filepath.Rel(target, m)
		if err != nil {
			continue
		}
		if info, err := root.Lstat(name); err == nil && info.Mode().IsRegular() && info.Size() > 0 {
			continue
		}
		for ; name != "."; name = filepath.Dir(name) {
			if root.Remove(name) != nil { // it holds something
				break
			}
		}
	}
}
