package runtime

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/testhook"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
	"github.com/gitswarm/gitswarm/nodeagent/internal/checkout"
	"github.com/gitswarm/gitswarm/nodeagent/internal/unwritten"
	"github.com/gitswarm/gitswarm/swarm"
)

func init() { testhook.OpenVolumeStore = openStandaloneVolumes }

// standaloneVolumes is the part of a Runtime that keeps volumes. It needs neither containerd nor root, so
// that a simulated node can move, back up and restore real directories.
type standaloneVolumes struct {
	*volumeStore
	opened *sync.Map // the checkouts that containers mount, as keys
}

func openStandaloneVolumes(dir string, list func(context.Context) ([]Observed, error)) (any, error) {
	store := &volumeStore{paths: paths{Config{Dir: dir}}, log: slog.New(slog.DiscardHandler), list: list, firstWrites: make(chan struct{}, 1)}
	store.simulatedDisk = &unix.Statfs_t{Bsize: 1 << 20, Blocks: 1 << 20, Bfree: 1 << 20, Bavail: 1 << 20} // whatever the host has free
	return standaloneVolumes{store, new(sync.Map)}, os.MkdirAll(filepath.Join(dir, "volumes"), 0o711)
}

// Mount prepares a container's named volumes and bind mounts, records the container as their user, and
// returns their directories by mount target. The paths of bind mounts are taken to be below root.
func (v standaloneVolumes) Mount(c Container, root string) (dirs map[string]string, err error) {
	for _, mount := range c.NeedsFiles {
		mount.Source = filepath.Join(root, mount.Source)
		if err := requireFiles([]swarm.Mount{mount}); err != nil {
			return nil, err
		}
	}
	dir := v.dir(containerID(c.ID))
	if err := errors.Join(os.MkdirAll(dir, 0o700), os.RemoveAll(filepath.Join(dir, claimsFile))); err != nil {
		return nil, err
	}
	dirs = make(map[string]string)
	record := []byte(strings.Join(hostVolumesOf(c), "\n") + "\n")
	for _, mount := range c.Spec.Mounts {
		switch id := swarm.NewVolumeID(c.ID.VolumeStack(c.Service), mount.Source); {
		case mount.Repository:
			dirs[mount.Target], err = v.mountCheckout(c, mount)
			record = append(record, id+"\n"...)
		case mount.Kind == swarm.MountBind:
			mount.Source = filepath.Join(root, mount.Source)
			dirs[mount.Target], err = bindSource(mount)
		case mount.Kind == swarm.MountVolume && mount.Source != "":
			isNew := mount.Implicit != 0 && !pathExists(v.implicitDir(mount))
			if dirs[mount.Target], err = v.CreateVolume(id); err == nil && isNew {
				err = unwritten.Mark(v.implicitDir(mount))
			}
			record = append(record, id+"\n"...)
		}
		if err != nil {
			return nil, err
		}
	}
	err = v.writeImplicitVolumes(c.ID, c.Spec.ImplicitVolumes(), atomicfile.Options{NoSync: true})
	return dirs, errors.Join(err, writeRecord(filepath.Join(dir, volumesFile), record))
}

// mountCheckout returns a path that follows a checkout when it is renamed, as a mount does. It has no files from git.
func (v standaloneVolumes) mountCheckout(c Container, mount swarm.Mount) (path string, err error) {
	part := checkout.Part{Subpath: filepath.Clean(mount.Subpath), Content: cmp.Or(c.Spec.CoverOf(mount.Target).File, &swarm.File{}).Content}
	claim := claim{Volume: swarm.VolumeID(mount.Source), Target: mount.Target, Part: part}
	err = v.claimCheckout(context.Background(), containerID(c.ID), claim, func(data string) error {
		dir, err := os.Open(filepath.Join(data, part.Subpath))
		if err == nil {
			v.opened.Store(dir, true)
			path = fmt.Sprintf("/proc/self/fd/%d/.", dir.Fd())
		}
		return err
	})
	return path, err
}

// NoteWrite must be called after a simulated container has written to a volume.
func (v standaloneVolumes) NoteWrite() { v.noteFirstWrite("") }
