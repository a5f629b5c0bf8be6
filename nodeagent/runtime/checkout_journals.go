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
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/nodeagent/internal/checkout"
	"github.com/gitswarm/gitswarm/swarm"
)

// This file passes the journals of an SQLite database that is mounted as a single file from one container's
// writable layer to the next, by way of its volume. See checkout.Database.

// journalsKeptFile is in the directory of a container that has ended, once its volumes have its journals.
const journalsKeptFile = "journals-kept"

// databaseOf tells containers apart by their start, because a task gets a new one after a reboot.
func (p paths) databaseOf(cid string, c claim) checkout.Database {
	dir, _ := p.dirOf(c)
	container := fmt.Sprintf("%s %d", cid, p.startedAt(cid).UnixNano())
	return checkout.Database{Dir: dir, Subpath: c.Part.Subpath, Container: container, Name: filepath.Base(c.Target)}
}

// keepJournals copies the journals of a claim from a container that has not run since the given time. It leaves
// them if the database has been changed or replaced since. The caller must hold the volume's lock.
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
	if pathExists(marker) || v.databaseOf(containerID(id), c).Stat() == nil {
		return nil
	}
	if err := v.keepJournals(ctx, id, c, ended); err != nil {
		return err
	}
	return os.MkdirAll(marker, 0o700)
}

// settleJournals keeps the journals of the users that have ended unnoticed, as in a power cut.
func (v *volumeStore) settleJournals(ctx context.Context, users []user) error {
	for _, u := range slices.Backward(users) {
		if u.Journals && u.Exit != nil && !u.Started.IsZero() {
			if err := v.keepLastJournals(ctx, u.ID, u.claim, u.Exit.At); err != nil {
				return err
			}
		}
	}
	return nil
}

// withJournals calls visit with each of a container's claims that may have journals, when its volume is locked.
func (v *volumeStore) withJournals(id swarm.TaskID, visit func(claim) error) error {
	claims, err := v.claimsOf(containerID(id))
	for _, c := range claims {
		if c.Journals {
			unlock := v.lockRepositoryVolume(c.Volume)
			err = errors.Join(err, visit(c))
			unlock()
		}
	}
	return err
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
		db := r.databaseOf(containerID(id), c)
		if db.Stat() == nil {
			return nil
		}
		users, err := r.usersOf(ctx, c.Volume)
		if err != nil || slices.ContainsFunc(users, func(u user) bool {
			return u.ID != id && u.State == StateRunning && u.Part.Subpath == c.Part.Subpath
		}) {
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
		return db.RestoreJournals(fmt.Sprintf("/proc/self/fd/%d", dir.Fd()))
	})
	if err != nil {
		return environmentError("restore an SQLite journal: %w", err)
	}
	return nil
}
