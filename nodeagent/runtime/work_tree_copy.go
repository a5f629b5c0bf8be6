package runtime

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/containerd/errdefs"
	specs "github.com/opencontainers/runtime-spec/specs-go"

	"github.com/gitswarm/gitswarm/internal/develop/hostmounts"
	"github.com/gitswarm/gitswarm/nodeagent/runtime/copytree"
	"github.com/gitswarm/gitswarm/swarm"
)

// copyHostDirectories is called before a container starts. It copies the pending parts of the container's
// volumes.
func (v *volumeStore) copyHostDirectories(ctx context.Context, id swarm.TaskID) error {
	var mounts []seededMount
	if err := readWorkTreeFile(v.dir(containerID(id)), &mounts); err != nil {
		return environmentError("read volumes of %s: %w", id, err)
	}
	byVolume := map[string][]seededMount{}
	for _, m := range mounts {
		byVolume[m.Volume] = append(byVolume[m.Volume], m)
	}
	for _, volume := range sortedKeys(byVolume) {
		written := slices.DeleteFunc(byVolume[volume], func(m seededMount) bool { return m.ReadOnly })
		if err := v.copyHostParts(ctx, id, volume, written); err != nil {
			return environmentError("copy the project's directory into volume %s: %w", filepath.Base(filepath.Dir(volume)), err)
		}
	}
	return nil
}

// CopyHostDirectory creates a volume with the files of a host directory, or completes the copy that
// containers have begun. It leaves a volume with other data as it is.
func (v *volumeStore) CopyHostDirectory(ctx context.Context, stack swarm.StackName, c hostmounts.Seed) error {
	volume, err := v.CreateVolume(swarm.NewVolumeID(stack, c.Volume))
	if err != nil {
		return err
	}
	unlock := v.lockVolume(volume)
	parts, err := readHostParts(volume)
	if err == nil && parts.cover(c.Subpath) == "" {
		err = v.assignHostDirectory(stack, c, place{volume: volume, sub: c.Subpath}, parts)
	}
	unlock()
	if err == nil {
		err = v.copyHostParts(ctx, "", volume, nil)
	}
	if err != nil {
		return fmt.Errorf("copy %s into volume %s: %w", c.Source, c.Volume, err)
	}
	return nil
}

// copyHostParts is copyHostDirectories for one volume, given the container's writable mounts of it. It
// fails while a container can write to a pending part on the host, because what that wrote later would be lost.
func (v *volumeStore) copyHostParts(ctx context.Context, id swarm.TaskID, volume string, mounts []seededMount) error {
	defer v.lockVolume(volume)()
	parts, err := readHostParts(volume)
	if err != nil {
		return err
	}
	pending := slices.DeleteFunc(sortedKeys(parts), func(sub string) bool { return parts[sub].Copied })
	if len(pending) > 0 {
		if err := v.checkNoHostWriter(ctx, parts); err != nil {
			return err
		}
	}
	for _, sub := range pending {
		if err := v.copyHostPart(ctx, volume, parts, sub); err != nil {
			return err
		}
		parts[sub] = hostPart{Source: parts[sub].Source, Copied: true}
		if err := writeWorkTreeFile(filepath.Dir(volume), parts); err != nil {
			return err
		}
	}
	for _, m := range mounts {
		if err := v.copyNestedVolumes(ctx, id, m, parts); err != nil {
			return err
		}
	}
	return nil
}

// checkNoHostWriter returns an error if a running container can write to the host directory of a pending part.
func (v *volumeStore) checkNoHostWriter(ctx context.Context, parts hostParts) error {
	all, err := v.list(ctx)
	if err != nil {
		return err
	}
	for _, o := range all {
		if o.State == StateExited || o.Started.IsZero() {
			continue
		}
		mounts, err := v.mountsOf(ctx, o.ID)
		if err != nil && !errdefs.IsNotFound(err) {
			return err
		}
		for _, m := range mounts {
			if sub := parts.locate(m.Source); sub != "" && parts.pending(sub) && !slices.Contains(m.Options, "ro") && directoryExists(m.Source) {
				return fmt.Errorf("%s still writes to %s; wait until it ends, or stop it", o.ID, m.Source)
			}
		}
	}
	return nil
}

func (v *volumeStore) copyHostPart(ctx context.Context, volume string, parts hostParts, sub string) error {
	source := parts[sub].Source
	resolved, err := filepath.EvalSymlinks(source)
	if errors.Is(err, fs.ErrNotExist) {
		if whole := parts["."].Source; whole != "" && !directoryExists(whole) {
			return fmt.Errorf("%s no longer exists; move it back, or create it to start with an empty volume", whole)
		}
		return nil
	}
	if err != nil {
		return err
	}
	if rule, reason := v.workTreeRule(source, resolved); rule != "" { // a container that mounts its parent can plant a link
		return fmt.Errorf("%s leads to %s, which %s; replace the link with a directory", source, resolved, reason)
	}
	var skip []string
	for _, nested := range parts.below(sub) {
		skip = append(skip, filepath.Join(resolved, relativeTo(source, parts[nested].Source)))
	}
	v.log.Info("copying host directory into volume", "volume", volume, "dir", source)
	return place{volume: volume, sub: sub}.merge(ctx, resolved, skip...)
}

// copyNestedVolumes copies the anonymous volumes that the replica's last container had below a host
// directory, such as an image's VOLUME, if the next container finds those paths in the volume.
func (v *volumeStore) copyNestedVolumes(ctx context.Context, id swarm.TaskID, m seededMount, parts hostParts) error {
	service, slot, err := v.replicaOf(ctx, id)
	if err != nil {
		return err
	}
	all, err := v.list(ctx)
	if err != nil {
		return err
	}
	var last Observed
	for _, o := range all {
		if o.Service == service && o.Slot == slot && o.ID != id && o.Started.After(last.Started) {
			last = o
		}
	}
	if last.ID == "" || last.State != StateExited {
		return nil
	}
	mounts, errMounts := v.mountsOf(ctx, last.ID)
	_, anonymous, errAnonymous := v.mountedBy(ctx, last.ID)
	hiding, _, err := v.mountedBy(ctx, id)
	if err := errors.Join(errMounts, errAnonymous, err); err != nil && !errdefs.IsNotFound(err) {
		return err
	}
	at := slices.IndexFunc(mounts, func(old specs.Mount) bool { return old.Destination == m.Target && parts.locate(old.Source) != "" })
	for _, point := range sortedKeys(anonymous) {
		if at < 0 || mountPointOf(hiding, point) != m.Target || !pathExists(anonymous[point]) {
			continue
		}
		name := relativeTo(m.Target, point)
		nested := place{volume: m.Volume, sub: filepath.Join(m.Subpath, name)}
		if err := nested.merge(ctx, anonymous[point]); err != nil {
			return err
		}
		parts[nested.sub] = hostPart{Source: filepath.Join(mounts[at].Source, name), Copied: true}
		if err := writeWorkTreeFile(filepath.Dir(m.Volume), parts); err != nil {
			return err
		}
	}
	return nil
}

// merge adds a copy of a directory to p, without the paths in skip. It removes no directory of p, because
// a container may have it mounted, but gives each the owner and mode of its source.
func (p place) merge(ctx context.Context, source string, skip ...string) error {
	fresh := p.volume + ".new"
	if err := os.RemoveAll(fresh); err != nil {
		return err
	}
	defer os.RemoveAll(fresh)
	if err := copytree.CopyExcept(ctx, source, fresh, skip); err != nil {
		return err
	}
	if err := p.replace(fresh, true); err != nil {
		return err
	}
	root, err := p.root()
	if err != nil {
		return err
	}
	defer root.Close()
	return fs.WalkDir(os.DirFS(fresh), ".", func(name string, entry fs.DirEntry, err error) error { // those that p already had remain
		if err != nil || !entry.IsDir() {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		if stat, ok := info.Sys().(*syscall.Stat_t); ok {
			err = root.Lchown(name, int(stat.Uid), int(stat.Gid))
		}
		return errors.Join(err, root.Chmod(name, info.Mode()&^fs.ModeType))
	})
}
