package runtime

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/containerd/containerd/v2/client"
	"github.com/moby/locker"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/nodeagent/internal/treestore"
	"github.com/gitswarm/gitswarm/nodeagent/internal/unwritten"
	"github.com/gitswarm/gitswarm/swarm"
)

// dataDir is the directory of a volume that containers see.
const dataDir = "_data"

// volumeStore keeps the node's volumes. A new one begins with what the image, or an
// earlier container of the service, has at its path.
type volumeStore struct {
	paths
	client *client.Client
	log    *slog.Logger
	pulled *imageStore
	list   func(context.Context) ([]Observed, error) // all containers

	locks locker.Locker // by path: held while a volume is filled

	watcher     *unwritten.Watcher // of implicit volumes; nil in a simulation
	firstWrites chan struct{}

	trees        *treestore.Store // nil in a simulation
	carryingOver atomic.Bool      // the private layers are due to be examined again

	asideSizes sync.Map // asideSize by asideEntry.key

	copying       atomic.Int64   // total size of the seeds that are being copied
	simulatedDisk *unix.Statfs_t // in tests, what statVolumes returns
}

// Volume is a named volume on this node.
type Volume struct {
	ID      swarm.VolumeID
	Path    string // what containers see
	Created time.Time
	Users   []swarm.TaskID // tasks whose containers mount it, sorted
}

// ErrVolumeUsed says that a container still mounts the volume.
var ErrVolumeUsed = errors.New("volume is in use")

// CreateVolume makes an empty named volume; one that is there stays as it is.
func (v *volumeStore) CreateVolume(id swarm.VolumeID) (path string, err error) {
	name, err := volumeDir(id)
	if err != nil {
		return "", err
	}
	root, err := os.OpenRoot(filepath.Join(v.config.Dir, "volumes"))
	if err != nil {
		return "", environmentError("open volumes: %w", err)
	}
	defer root.Close()

	if err := root.MkdirAll(name, 0o711); err != nil {
		return "", environmentError("create volume %s: %w", id, err)
	}
	path = filepath.Join(root.Name(), name, dataDir)
	switch err := root.Mkdir(filepath.Join(name, dataDir), 0o755); {
	case errors.Is(err, os.ErrExist):
		return path, nil
	case err != nil:
		return "", environmentError("create volume %s: %w", id, err)
	}
	return path, os.Chmod(path, 0o755) // whatever the daemon's umask is
}

// volumeDir is the path of a volume below the volumes' directory.
func volumeDir(id swarm.VolumeID) (string, error) {
	stack, name, ok := strings.Cut(string(id), "/")
	for _, part := range []string{stack, name} {
		if !ok || part == "" || part == "." || part == ".." || strings.ContainsAny(part, "/\x00") {
			return "", contentError("invalid volume name %q: must be STACK/NAME", id)
		}
	}
	return filepath.Join(stack, name), nil
}

// Volumes gives the node's named volumes, by id.
func (v *volumeStore) Volumes(ctx context.Context) ([]Volume, error) {
	users, err := v.volumeUsers(ctx, true)
	if err != nil {
		return nil, err
	}
	root := filepath.Join(v.config.Dir, "volumes")
	paths, err := filepath.Glob(filepath.Join(root, "*", "*", dataDir))
	if err != nil {
		return nil, fmt.Errorf("list volumes: %w", err)
	}

	volumes := make([]Volume, 0, len(paths))
	for _, path := range paths {
		name, err := filepath.Rel(root, filepath.Dir(path))
		if err != nil {
			return nil, fmt.Errorf("list volumes: %w", err)
		}
		volume := Volume{ID: swarm.VolumeID(name), Path: path, Users: users[swarm.VolumeID(name)]}
		if info, err := os.Stat(filepath.Dir(path)); err == nil {
			volume.Created = info.ModTime()
		}
		volumes = append(volumes, volume)
	}
	return volumes, nil
}

// volumeUsers finds who mounts which volume; with ended, containers that have
// ended too: they never start again.
func (v *volumeStore) volumeUsers(ctx context.Context, ended bool) (map[swarm.VolumeID][]swarm.TaskID, error) {
	all, err := v.list(ctx)
	if err != nil {
		return nil, err
	}
	users := make(map[swarm.VolumeID][]swarm.TaskID)
	for _, o := range all { // in order
		if o.State == StateExited && !ended {
			continue
		}
		data, err := os.ReadFile(filepath.Join(v.dir(containerID(o.ID)), volumesFile))
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return nil, fmt.Errorf("read volumes of %s: %w", o.ID, err)
		}
		for id := range strings.FieldsSeq(string(data)) {
			users[swarm.VolumeID(id)] = append(users[swarm.VolumeID(id)], o.ID)
		}
	}
	return users, nil
}

// emptyVolumes lists the named volumes that a container mounts and that hold
// nothing. One that can't be read may hold something.
func (v *volumeStore) emptyVolumes(cid string) []swarm.VolumeID {
	mounted, err := os.ReadFile(filepath.Join(v.dir(cid), volumesFile))
	if err != nil {
		return nil
	}
	var empty []swarm.VolumeID
	for id := range strings.FieldsSeq(string(mounted)) {
		name, err := volumeDir(swarm.VolumeID(id))
		if err != nil {
			continue
		}
		volume, err := os.Open(filepath.Join(v.config.Dir, "volumes", name))
		if err != nil {
			continue
		}
		if is, err := isEmpty(volume, dataDir); err == nil && is {
			empty = append(empty, swarm.VolumeID(id))
		}
		volume.Close()
	}
	slices.Sort(empty)
	return slices.Compact(empty)
}

// RemoveVolume removes a named volume with all that is in it, unless a live
// container mounts it (ErrVolumeUsed). One that is not there is no error.
func (v *volumeStore) RemoveVolume(ctx context.Context, id swarm.VolumeID) error {
	name, err := volumeDir(id)
	if err != nil {
		return err
	}
	users, err := v.volumeUsers(ctx, false)
	if err != nil {
		return err
	}
	if len(users[id]) > 0 {
		return fmt.Errorf("remove volume %s: %w by %s", id, ErrVolumeUsed, users[id][0])
	}

	root, err := os.OpenRoot(filepath.Join(v.config.Dir, "volumes"))
	if err != nil {
		return fmt.Errorf("open volumes: %w", err)
	}
	defer root.Close()
	if err := root.RemoveAll(name); err != nil {
		return fmt.Errorf("remove volume %s: %w", id, err)
	}
	err = root.Remove(filepath.Dir(name)) // the stack's last volume takes its directory along
	if err != nil && !errors.Is(err, syscall.ENOTEMPTY) && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove volume %s: %w", id, err)
	}
	return nil
}

// volumeFor finds or makes the volume of a mount. One without a name is the
// container's own and goes with it; a replica's come from claimAnonymousVolumes.
func (v *volumeStore) volumeFor(ctx context.Context, b *blueprint, im *image, m swarm.Mount, index int) (string, error) {
	if m.Anonymous() {
		path := filepath.Join(v.dir(b.id), "volumes", strconv.Itoa(index), dataDir)
		return path, v.createAnonymousVolume(ctx, im, m, path)
	}
	id := swarm.NewVolumeID(b.ID.VolumeStack(b.Service), m.Source)
	path, err := v.CreateVolume(id)
	if err != nil {
		return "", err
	}
	defer v.lockVolume(path)()
	if err := v.claimFormerCheckout(b, m, id); err != nil {
		return "", environmentError("record the use of volume %s: %w", id, err)
	}
	_, err = unwritten.MarkIfLike(filepath.Dir(path), unwritten.Manifest{})
	if err != nil { // as on a full disk; the volume then counts as written
		v.log.Warn("failed to mark an empty volume as unwritten", "volume", m.Source, "err", err)
	}
	if !m.NoCopy {
		if err := v.initialize(ctx, b, im, m, path); err != nil {
			return "", err
		}
	}
	if err := unwritten.AllowMountPoints(filepath.Dir(path), b.filesBelow(m)); err != nil {
		v.log.Warn("failed to record the mount points in a volume", "volume", m.Source, "err", err)
	}
	return path, nil
}

// filesBelow returns the paths in a mount's volume on which the container may mount single files.
func (b *blueprint) filesBelow(volume swarm.Mount) (names []string) {
	targets := []string{"/etc/hostname", "/etc/hosts", "/etc/resolv.conf", initPath}
	for _, file := range b.Spec.Files {
		targets = append(targets, file.Target)
	}
	for _, m := range b.Spec.Mounts {
		if m.Kind == swarm.MountBind || m.Subpath != "" {
			targets = append(targets, m.Target)
		}
	}
	for _, target := range targets {
		if target != "" && within(target, filepath.Clean(volume.Target)) {
			names = append(names, filepath.Join(volume.Subpath, relativeTo(volume.Target, target)))
		}
	}
	return names
}

// initialize gives an empty volume or subpath its first files, or plans their copy. The caller must hold the
// volume's lock.
func (v *volumeStore) initialize(ctx context.Context, b *blueprint, im *image, m swarm.Mount, path string) (err error) {
	at := place{volume: path, folders: m.Folders}
	switch {
	case m.MakeSubpath:
		at.sub = filepath.Clean(m.Subpath)
	case m.Subpath != "":
		if at.sub, err = partOf(path, m.Subpath); err != nil || at.sub == "" {
			return err // the caller that mounts it reports what is missing
		}
	}
	fromHost := false
	if !b.Spec.ForRestore() && m.Implicit == 0 && (m.Subpath == "" || m.MakeSubpath) {
		if fromHost, err = v.planHostCopy(b, m, at); err == nil && !fromHost && !m.ReadOnly {
			err = v.planInherit(ctx, b, m.Target, at)
		}
		if err != nil {
			return environmentError("find existing data of %s at %s: %w", b.Service, m.Target, err)
		}
	}
	if fromHost {
		_, err = at.isEmpty() // creates the subpath
	} else {
		err = v.provideImageFiles(ctx, b, im, m.Target, at)
	}
	if err != nil {
		return environmentError("copy the image's %s into its volume: %w", m.Target, err)
	}
	if err := at.makeFolders(); err != nil {
		return environmentError("create directories in the volume for %s: %w", m.Target, err)
	}
	return nil
}

// partOf returns where a folder of a volume is, without links on the way, or "" if there
// is none.
func partOf(volume, subpath string) (string, error) {
	root, err := os.Open(volume)
	if err != nil {
		return "", environmentError("open volume: %w", err)
	}
	defer root.Close()
	part, err := openIn(root, subpath, unix.O_PATH|unix.O_DIRECTORY)
	if errors.Is(err, os.ErrNotExist) || errors.Is(err, unix.ENOTDIR) {
		return "", nil
	}
	if err != nil {
		return "", environmentError("find subpath %s: %w", subpath, err)
	}
	defer part.Close()
	whole, err := os.Readlink(fmt.Sprintf("/proc/self/fd/%d", root.Fd()))
	if err != nil {
		return "", environmentError("find subpath %s: %w", subpath, err)
	}
	at, err := os.Readlink(fmt.Sprintf("/proc/self/fd/%d", part.Fd()))
	if err != nil {
		return "", environmentError("find subpath %s: %w", subpath, err)
	}
	return filepath.Rel(whole, at)
}

// lockVolume keeps others from filling a volume until unlock.
func (v *volumeStore) lockVolume(path string) (unlock func()) {
	v.locks.Lock(path)
	return func() { _ = v.locks.Unlock(path) } // fails only for a name that is not locked
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
