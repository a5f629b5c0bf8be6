package runtime

import (
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/containerd/containerd/v2/client"

	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
	"github.com/gitswarm/gitswarm/nodeagent/archive"
	"github.com/gitswarm/gitswarm/nodeagent/runtime/internal/dirswap"
	"github.com/gitswarm/gitswarm/swarm"
)

// This file backs up and restores host directories, which have volume IDs: see hostdir.VolumeID.

// replacingDir is the subdirectory of the volumes directory for dirswap.Swap.Work. The name cannot collide with a stack name.
const replacingDir = ".replacing"

// DataDir is the directory that has the files in the archive of a volume.
const DataDir = dataDir

// hostPath returns the directory that an ID stands for, without symlinks. Admission has judged the path as it is
// written, so a symlink must not lead to system files.
func (v *volumeStore) hostPath(id swarm.VolumeID) (string, error) {
	dir, _ := hostdir.PathOf(id)
	if v.simulatedDisk != nil { // a simulated node has them below its own directory
		return resolveExisting(filepath.Join(v.config.Dir, dir))
	}
	if unmounted := missingMount(dir); unmounted != "" {
		return "", fmt.Errorf("host directory %s: the file system at %s is not mounted", dir, unmounted)
	}
	resolved, err := resolveExisting(dir)
	if err != nil {
		return "", fmt.Errorf("resolve host directory %s: %w", dir, err)
	}
	rule, reason := v.daemonRule(resolved)
	if resolved != dir {
		rule, reason = v.bindRule(resolved)
	}
	if rule != "" {
		return "", fmt.Errorf("host directory %s cannot be backed up or restored: %s %s", dir, resolved, reason)
	}
	return resolved, nil
}

// packHostDirectory writes the archive that a volume with the same files would have.
func (v *volumeStore) packHostDirectory(ctx context.Context, id swarm.VolumeID, to io.Writer, progress func(int64)) (swarm.Digest, error) {
	dir, err := v.hostPath(id)
	if err != nil {
		return "", err
	}
	sum, err := archive.PackAs(ctx, dir, dataDir, to, progress)
	return sum.Digest, err
}

// hostVolumesOf returns the entries of volumesFile for a container's bind mounts.
func hostVolumesOf(c Container) (ids []string) {
	for _, m := range c.Spec.Mounts {
		if m.Kind == swarm.MountBind && !c.Spec.ForRestore() {
			ids = append(ids, enclosingVolumes(c.Service.Stack(), m.Source)...)
		}
	}
	return ids
}

// enclosingVolumes returns the IDs of a host directory and of its parents, any of which may be the one that is backed up.
func enclosingVolumes(stack swarm.StackName, source string) (ids []string) {
	for dir := filepath.Clean(source); dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		ids = append(ids, string(hostdir.VolumeID(stack, dir)))
	}
	return ids
}

// recordHostVolumes completes the records of a container from an earlier release, which lack its bind mounts.
func (r *Runtime) recordHostVolumes(ctx context.Context, stack swarm.StackName, container client.Container) error {
	recorded, err := r.mountedVolumes(container.ID())
	if err != nil || slices.ContainsFunc(recorded, hostdir.IsVolume) {
		return err
	}
	spec, err := container.Spec(ctx)
	if err != nil {
		return fmt.Errorf("read OCI spec: %w", err)
	}
	var ids []string
	for _, m := range spec.Mounts {
		if m.Type == "bind" && !within(m.Source, r.config.Dir) && !within(m.Source, r.config.RunDir) {
			ids = append(ids, enclosingVolumes(stack, m.Source)...)
		}
	}
	if len(ids) == 0 {
		return nil
	}
	if err := r.writeSingleFiles(container.ID(), spec.Mounts, nil); err != nil {
		return err
	}
	for _, volume := range recorded {
		ids = append(ids, string(volume))
	}
	return writeRecord(filepath.Join(r.dir(container.ID()), volumesFile), []byte(strings.Join(ids, "\n")))
}

// onDisk removes the stack from the IDs of host directories, so that those of the same files are equal. The stack
// of a container differs from that of the ID after a rename.
func onDisk(ids []swarm.VolumeID) []swarm.VolumeID {
	ids = slices.Clone(ids)
	for i, id := range ids {
		if dir, isHost := hostdir.PathOf(id); isHost {
			ids[i] = hostdir.VolumeID("", dir)
		}
	}
	return ids
}

// usersOf returns the tasks that mount a volume. For a host directory, those are the tasks of any stack that mount
// it or a part of it.
func usersOf(users map[swarm.VolumeID][]swarm.TaskID, id swarm.VolumeID) (tasks []swarm.TaskID) {
	dir, isHost := hostdir.PathOf(id)
	if !isHost {
		return users[id]
	}
	for _, other := range slices.Sorted(maps.Keys(users)) {
		if mounted, is := hostdir.PathOf(other); is && mounted == dir {
			tasks = append(tasks, users[other]...)
		}
	}
	return tasks
}

func (v *volumeStore) swapOf(id swarm.VolumeID, p switchPaths) (dirswap.Swap, error) {
	dir, err := v.hostPath(id)
	work := filepath.Join(v.config.Dir, "volumes", replacingDir, string(id))
	return dirswap.Swap{Dir: dir, Staged: p.staged, Aside: p.aside, Work: work}, err
}

// switchHostDirectory is switchTo for a host directory. The managers keep its stamp, and send that of the files
// to set aside.
func (v *volumeStore) switchHostDirectory(ctx context.Context, id swarm.VolumeID, p switchPaths, replaced swarm.VolumeStamp) error {
	swap, err := v.swapOf(id, p)
	if err != nil {
		return err
	}
	if inPlace := replaced.UID == "" && !pathExists(p.staged) && !pathExists(p.aside); inPlace && hasFiles(swap.Dir) {
		return nil
	}
	if err := swap.Run(ctx); err != nil {
		return err
	}
	if err := atomicfile.WriteJSON(filepath.Join(p.aside, stampFile), newDiskStamp(replaced), atomicfile.Options{}); err != nil {
		v.log.Warn("failed to record the identity of the files that a restore has replaced", "volume", id, "err", err)
	}
	return nil
}

// discardForHostDirectory is DiscardStaged for a host directory.
func (v *volumeStore) discardForHostDirectory(id swarm.VolumeID, p switchPaths) error {
	swap, err := v.swapOf(id, p)
	if pathExists(swap.Work) || pathExists(swap.Aside) {
		if err != nil {
			return err
		}
		if err := swap.Settle(); err != nil {
			return err
		}
	}
	return os.RemoveAll(p.staged)
}
