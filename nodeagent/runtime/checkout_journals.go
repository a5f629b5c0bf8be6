package runtime

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	specs "github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
	"github.com/gitswarm/gitswarm/nodeagent/internal/checkout"
	"github.com/gitswarm/gitswarm/swarm"
)

// This file passes the journals of an SQLite database that is mounted as a single file from one container's
// writable layer to the next. See checkout.Database.

const (
	// singleFilesFile is in a container's directory, and has a claim for each writable file that is mounted into
	// a directory of its writable layer. That of a host's file has no volume, and its subpath starts at the root.
	singleFilesFile = "single-files.json"
	// journalsKeptFile is in the directory of a container that has ended, once its journals have been copied.
	journalsKeptFile = "journals-kept"
	// hostFilesDir is below the volumes directory, and keeps the journals of the host's files. A mount grants no
	// access to the directory of such a file.
	hostFilesDir = ".host-files"
)

// claimSingleFiles records the single files of a new container, whose mounts must be complete.
func (r *Runtime) claimSingleFiles(b *blueprint) error {
	inVolumes, err := r.claimsOf(b.id)
	if err != nil {
		return err
	}
	for _, m := range b.Spec.Mounts {
		if m.Kind == swarm.MountVolume && m.Source != "" && m.Subpath != "" && !b.Spec.ForRestore() {
			id, part := swarm.NewVolumeID(b.ID.VolumeStack(b.Service), m.Source), checkout.Part{Subpath: filepath.Clean(m.Subpath)}
			inVolumes = append(inVolumes, claim{Volume: id, Target: m.Target, Part: part})
		}
	}
	return r.writeSingleFiles(b.id, b.ownMounts(), inVolumes)
}

// writeSingleFiles writes a container's singleFilesFile, given its claims to parts of volumes.
func (p paths) writeSingleFiles(cid string, mounts []specs.Mount, inVolumes []claim) error {
	var files []claim
	for _, m := range mounts {
		covers := func(other specs.Mount) bool { return within(m.Destination, other.Destination) }
		if m.Type != "bind" || slices.Contains(m.Options, "ro") || slices.ContainsFunc(mounts, covers) {
			continue
		}
		if info, err := os.Stat(m.Source); err != nil || !info.Mode().IsRegular() {
			continue
		}
		if at := slices.IndexFunc(inVolumes, func(c claim) bool { return c.Target == m.Destination }); at >= 0 {
			files = append(files, inVolumes[at])
		} else if !within(m.Source, p.config.Dir) && !within(m.Source, p.config.RunDir) {
			source, err := filepath.EvalSymlinks(m.Source)
			if err != nil {
				return err
			}
			files = append(files, claim{Target: m.Destination, Part: checkout.Part{Subpath: relativeTo("/", source)}})
		}
	}
	if len(files) == 0 {
		return nil
	}
	return atomicfile.WriteJSON(filepath.Join(p.dir(cid), singleFilesFile), files, atomicfile.Options{})
}

// databaseOf identifies a container by its start time, because a task gets a new one after a reboot.
func (p paths) databaseOf(cid string, c claim) checkout.Database {
	db := checkout.Database{
		Dir: filepath.Join(p.config.Dir, "volumes", hostFilesDir), Root: "/", Subpath: c.Part.Subpath,
		Container: fmt.Sprintf("%s %d", cid, p.startedAt(cid).UnixNano()), Name: filepath.Base(c.Target),
	}
	if c.Volume != "" {
		db.Dir, _ = p.dirOf(c)
		db.Root = filepath.Join(db.Dir, dataDir)
	}
	return db
}

func (p paths) isDatabase(c claim) bool { return p.databaseOf("", c).Stat() != nil }

func (c claim) sameFile(other claim) bool {
	return c.Volume == other.Volume && c.Part.Subpath == other.Part.Subpath
}

// keepJournals copies the journals of a claim from a container that has not run since the given time. It leaves
// them if the database has been changed or replaced since. The caller must hold the lock of withJournals.
func (v *volumeStore) keepJournals(ctx context.Context, id swarm.TaskID, c claim, since time.Time) error {
	db := v.databaseOf(containerID(id), c)
	if stat := db.Stat(); stat == nil || time.Unix(stat.Ctim.Unix()).After(since) {
		return nil
	}
	err := v.viewContainer(v.namespaced(ctx), id, "", "", filepath.Dir(c.Target), func(dir, _ string) error { return db.KeepJournals(dir) })
	if err != nil && !errdefs.IsNotFound(err) {
		return fmt.Errorf("keep the journal of %s: %w", c.Target, err)
	}
	return nil
}

// keepLastJournals is keepJournals for a container that has ended. It copies them only once, because the next
// container adds to them.
func (v *volumeStore) keepLastJournals(ctx context.Context, id swarm.TaskID, c claim, ended time.Time) error {
	marker := filepath.Join(v.dir(containerID(id)), journalsKeptFile, c.Target)
	if pathExists(marker) {
		return nil
	}
	if err := v.keepJournals(ctx, id, c, ended); err != nil {
		return err
	}
	return os.MkdirAll(marker, 0o700)
}

// settleJournals returns the users of the matching databases. It keeps the journals of those that have ended
// unnoticed, as in a power cut.
func (v *volumeStore) settleJournals(ctx context.Context, matches func(claim) bool) ([]user, error) {
	users, err := v.usersIn(ctx, singleFilesFile, func(c claim) bool { return matches(c) && v.isDatabase(c) })
	for _, u := range slices.Backward(users) {
		if u.Exit != nil && !u.Started.IsZero() {
			if err := v.keepLastJournals(ctx, u.ID, u.claim, u.Exit.At); err != nil {
				return nil, err
			}
		}
	}
	return users, err
}

// withJournals calls visit with each of a container's single files that is a database, when its volume or the
// host's file is locked.
func (v *volumeStore) withJournals(id swarm.TaskID, visit func(claim) error) error {
	claims, err := v.claimsIn(containerID(id), singleFilesFile)
	for _, c := range claims {
		var unlock func()
		if c.Volume != "" {
			unlock = v.lockRepositoryVolume(c.Volume)
		} else {
			unlock = v.lockVolume(filepath.Join(hostFilesDir, c.Part.Subpath))
		}
		if v.isDatabase(c) {
			err = errors.Join(err, visit(c))
		}
		unlock()
	}
	return err
}

// releaseSingleFiles is called before a container's writable layer is removed.
func (r *Runtime) releaseSingleFiles(ctx context.Context, id swarm.TaskID) {
	err := r.withJournals(id, func(c claim) error {
		_, err := r.settleJournals(ctx, c.sameFile)
		return err
	})
	if err != nil {
		r.log.Warn("failed to keep an SQLite journal", "task", id, "err", err)
	}
}

// keepFinalJournals is called before a container's end is reported, so that a backup or a move has its journals.
func (r *Runtime) keepFinalJournals(id swarm.TaskID) {
	if err := r.withJournals(id, func(c claim) error { return r.keepLastJournals(r.ctx, id, c, time.Now()) }); err != nil {
		r.log.Warn("failed to keep an SQLite journal", "task", id, "err", err) // settleJournals tries again
	}
}

// keepFrozenJournals adds the journals of frozen containers to their volumes, before those are copied.
func (r *Runtime) keepFrozenJournals(ctx context.Context, volumes []swarm.VolumeID) (err error) {
	for id := range r.runningContainers() {
		err = errors.Join(err, r.withJournals(id, func(c claim) error {
			if !slices.Contains(volumes, c.Volume) {
				return nil
			}
			return r.keepJournals(ctx, id, c, time.Now())
		}))
	}
	return err
}

// restoreJournals gives a container that is about to start the journals of its databases, unless another
// container has such a database open.
func (r *Runtime) restoreJournals(ctx context.Context, l *life, id swarm.TaskID) error {
	err := r.withJournals(id, func(c claim) error {
		users, err := r.settleJournals(ctx, c.sameFile)
		if err != nil || slices.ContainsFunc(users, func(u user) bool { return u.ID != id && u.State == StateRunning }) {
			return err
		}
		root, err := os.Open(filepath.Join(r.bundle(l), "rootfs"))
		if err != nil {
			return err
		}
		defer root.Close()
		dir, err := openIn(root, filepath.Dir(c.Target), unix.O_PATH|unix.O_DIRECTORY)
		if err != nil {
			return err
		}
		defer dir.Close()
		return r.databaseOf(containerID(id), c).RestoreJournals(fmt.Sprintf("/proc/self/fd/%d", dir.Fd()))
	})
	if err != nil {
		return environmentError("restore an SQLite journal: %w", err)
	}
	return nil
}
