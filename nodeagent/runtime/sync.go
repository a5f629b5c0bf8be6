package runtime

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	specs "github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/util/filecopy"
	"github.com/gitswarm/gitswarm/swarm"
)

// `gitswarm up --watch` copies changed files into running containers. Under Docker Compose they are
// still there after a restart, but here a restart creates another container. So each container keeps
// the archives that it got, and later ones of the same spec unpack them before they start.

// syncedDir is the directory of a task that holds those archives, whose names sort in order of arrival.
// It is empty if the container has synced files that its successors must not get.
const syncedDir = "synced"

func (r *Runtime) syncedDirOf(id swarm.TaskID) string {
	return filepath.Join(r.dir(containerID(id)), syncedDir)
}

// syncFiles keeps an archive, and unpacks it into a container. If the container has exited, perhaps
// because of a file that this archive corrects, only its successor gets the files.
func (r *Runtime) syncFiles(ctx context.Context, l *life, id swarm.TaskID, archive io.Reader, warnings io.Writer) error {
	kept, err := os.CreateTemp(r.dir(containerID(id)), "sync-")
	if err != nil {
		return err
	}
	defer os.Remove(kept.Name())
	defer kept.Close()
	size, err := io.Copy(kept, archive)
	if err != nil {
		return err
	}
	if err := r.keepSynced(id, kept.Name(), isComplete(io.NewSectionReader(kept, 0, size))); err != nil || l.over() {
		return err
	}
	go func() {
		select {
		case <-l.ended: // its volumes may get another writer now
			kept.Close()
		case <-ctx.Done():
		}
	}()
	return l.copyFiles(ctx, swarm.FileCopy{Upload: true, Sync: true}, io.NewSectionReader(kept, 0, size), io.Discard, warnings)
}

// isComplete reports whether an archive has all that earlier ones had; see filecopy.CompleteRecord.
func isComplete(archive io.Reader) bool {
	first, err := tar.NewReader(archive).Next()
	return err == nil && first.PAXRecords[filecopy.CompleteRecord] != ""
}

func (r *Runtime) keepSynced(id swarm.TaskID, archive string, complete bool) error {
	r.syncedMu.Lock()
	defer r.syncedMu.Unlock()
	r.noneSynced = false
	if complete {
		if err := os.RemoveAll(r.syncedDirOf(id)); err != nil {
			return err
		}
	}
	return appendArchive(r.syncedDirOf(id), archive)
}

func appendArchive(dir, archive string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	earlier, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	return os.Link(archive, filepath.Join(dir, fmt.Sprintf("%09d.tar", len(earlier))))
}

// syncedContainers returns the container of a task, and all that have synced files. r.syncedMu must
// be held.
func (r *Runtime) syncedContainers(ctx context.Context, id swarm.TaskID) (own Observed, synced []Observed, err error) {
	if r.noneSynced {
		return own, nil, nil
	}
	dirs, _ := filepath.Glob(filepath.Join(r.dir("*"), syncedDir))
	if len(dirs) == 0 { // cheaper than List
		r.noneSynced = true
		return own, nil, nil
	}
	all, err := r.List(ctx)
	for _, o := range all {
		if o.ID == id {
			own = o
		}
		if slices.Contains(dirs, r.syncedDirOf(o.ID)) {
			synced = append(synced, o)
		}
	}
	return own, synced, err
}

// discardSynced keeps new containers of a task's stack from getting the files that were synced so far.
// It writes the IDs of the tasks that still have such files to w, one per line.
func (r *Runtime) discardSynced(ctx context.Context, id swarm.TaskID, w io.Writer) error {
	r.syncedMu.Lock()
	defer r.syncedMu.Unlock()
	own, synced, err := r.syncedContainers(ctx, id)
	if err == nil && own.ID == "" && len(synced) > 0 {
		return fmt.Errorf("task %s has no container", id)
	}
	for _, o := range synced {
		if dir := r.syncedDirOf(o.ID); err == nil && o.Service.Stack() == own.Service.Stack() {
			if err = errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700)); err == nil {
				_, err = fmt.Fprintln(w, o.ID)
			}
		}
	}
	return err
}

// inheritSynced gives a created container the files of the one of the same spec that was synced last.
// That may be another replica, since this one may be new or may have been down.
func (r *Runtime) inheritSynced(ctx context.Context, l *life, id swarm.TaskID) error {
	r.syncedMu.Lock()
	defer r.syncedMu.Unlock()
	own, synced, err := r.syncedContainers(ctx, id)
	if err != nil {
		return err
	}
	var archives []string
	var newest time.Time
	for _, o := range synced {
		found, _ := filepath.Glob(filepath.Join(r.syncedDirOf(o.ID), "*"))
		if o.ID == id || o.Service != own.Service || o.SpecDigest != own.SpecDigest || len(found) == 0 {
			continue
		}
		if info, err := os.Stat(found[len(found)-1]); err == nil && info.ModTime().After(newest) {
			archives, newest = found, info.ModTime()
		}
	}
	if len(archives) == 0 {
		return nil
	}
	err = os.RemoveAll(r.syncedDirOf(id)) // from an interrupted start
	for _, archive := range archives {
		err = errors.Join(err, appendArchive(r.syncedDirOf(id), archive), r.replaySynced(ctx, l, archive))
	}
	if err != nil { // failing the start would leave no container to sync into
		r.log.Warn("cannot copy synced files from the previous container", "task", id, "err", err)
	}
	return nil
}

// replaySynced unpacks a kept archive into a container that has not started. It works on the root file
// system without the mounts, since volumes still have their files. It leaves the mount points alone:
// the container may exist already, and removing one from outside would unmount it there.
func (r *Runtime) replaySynced(ctx context.Context, l *life, name string) error {
	spec, err := l.container.Spec(ctx)
	if err != nil {
		return err
	}
	root, err := os.Open(filepath.Join(r.bundle(l), "rootfs"))
	if err != nil {
		return err
	}
	defer root.Close()
	var points []os.FileInfo
	for _, mount := range spec.Mounts {
		if point, err := openIn(root, mount.Destination, unix.O_PATH); err == nil {
			info, _ := point.Stat() // nil matches no file
			points = append(points, info)
			point.Close()
		}
	}
	files := filecopy.FS{Open: openStoredFile, Rename: (*os.Root).Rename, OpenRoot: openRootIn(root)}
	files.MountID = func(dir *os.Root, name string) (uint64, error) {
		info, err := dir.Lstat(name)
		return uint64(1 + slices.IndexFunc(points, func(point os.FileInfo) bool { return os.SameFile(point, info) })), err
	}
	archive, err := os.Open(name)
	if err != nil {
		return err
	}
	defer archive.Close()
	return files.Sync(archive, io.Discard, syncUser(spec), true)
}

func syncUser(spec *specs.Spec) filecopy.User {
	return filecopy.User{UID: int(spec.Process.User.UID), GID: int(spec.Process.User.GID)}
}
