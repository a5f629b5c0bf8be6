package runtime

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/gitswarm/gitswarm/internal/filecopy"
	"github.com/gitswarm/gitswarm/swarm"
)

// `gitswarm up --watch` copies changed files into running containers. Under Docker Compose they are
// still there after a restart, but here a restart creates another container. So each container keeps
// the archives that it got, and the next one of the same spec unpacks them before it starts.

// syncedDir is the directory of a task that holds those archives, whose names sort in order of arrival.
const syncedDir = "synced"

// syncFiles unpacks an archive into a container, and keeps it. If the container has exited, perhaps
// because of a file that this archive corrects, only its successor gets the files.
func (r *Runtime) syncFiles(ctx context.Context, l *life, id swarm.TaskID, archive io.Reader) error {
	dir := r.dir(containerID(id))
	kept, err := os.CreateTemp(dir, "sync-")
	if err != nil {
		return err
	}
	defer os.Remove(kept.Name())
	defer kept.Close()
	if l.over() {
		_, err = io.Copy(kept, archive)
	} else {
		err = l.copyFiles(ctx, swarm.FileCopy{Upload: true, Sync: true}, io.TeeReader(archive, kept), io.Discard, io.Discard)
	}
	if err != nil {
		return err
	}
	dir = filepath.Join(dir, syncedDir)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	for {
		earlier, err := os.ReadDir(dir)
		if err == nil {
			err = os.Link(kept.Name(), filepath.Join(dir, fmt.Sprintf("%09d.tar", len(earlier))))
		}
		if !errors.Is(err, fs.ErrExist) { // otherwise a concurrent upload took the name
			return err
		}
	}
}

// inheritSynced gives a created container the files that were synced into the replica's previous one.
func (r *Runtime) inheritSynced(ctx context.Context, l *life, id swarm.TaskID) error {
	if found, _ := filepath.Glob(filepath.Join(r.dir("*"), syncedDir)); len(found) == 0 { // cheaper than List
		return nil
	}
	all, err := r.List(ctx)
	at := slices.IndexFunc(all, func(o Observed) bool { return o.ID == id })
	if err != nil || at < 0 {
		return err
	}
	var previous Observed
	var archives []os.DirEntry
	for _, o := range all {
		if o.ID == id || o.Service != all[at].Service || o.Slot != all[at].Slot || o.SpecDigest != all[at].SpecDigest || o.Started.Before(previous.Started) {
			continue
		}
		if found, _ := os.ReadDir(filepath.Join(r.dir(containerID(o.ID)), syncedDir)); len(found) > 0 {
			previous, archives = o, found
		}
	}
	root := filepath.Join(r.bundle(l), "rootfs") // without the mounts, since volumes still have their files
	for _, archive := range archives {
		from, to := filepath.Join(r.dir(containerID(previous.ID)), syncedDir, archive.Name()), filepath.Join(r.dir(containerID(id)), syncedDir)
		if err := replaySynced(root, from, to); err != nil { // failing the start would leave no container to sync into
			r.log.Warn("cannot copy synced files from the previous container", "task", id, "err", err)
		}
	}
	return nil
}

// replaySynced unpacks a kept archive into root, and links it into dir.
func replaySynced(root, name, dir string) error {
	archive, err := os.Open(name)
	if err != nil {
		return err
	}
	defer archive.Close()
	if err := errors.Join(filecopy.Local.Sync(archive, root), os.MkdirAll(dir, 0o700)); err != nil {
		return err
	}
	if err := os.Link(name, filepath.Join(dir, filepath.Base(name))); !errors.Is(err, fs.ErrExist) { // from an interrupted start
		return err
	}
	return nil
}
