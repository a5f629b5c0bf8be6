package runtime

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/develop/hostmounts"
	"github.com/gitswarm/gitswarm/swarm"
)

// dataDirectory creates ./data with the files top and db/rows, and records that the service mounts
// it at /all, and ./data/db at /store.
func (w writer) dataDirectory() (all, db swarm.Mount) {
	dir := filepath.Join(w.TempDir(), "data")
	all = swarm.Mount{Kind: swarm.MountBind, Source: dir, Target: "/all", WorkTree: true}
	db = swarm.Mount{Kind: swarm.MountBind, Source: dir + "/db", Target: "/store", WorkTree: true}
	stack := &swarm.Stack{Services: []swarm.Service{{Name: "db", Task: swarm.TaskSpec{Mounts: []swarm.Mount{all, db}}}}}
	path := hostmounts.Path(shared.runtime.config.Dir, w.stack)
	w.Cleanup(func() { _ = os.Remove(path) })
	if err := errors.Join(
		os.MkdirAll(db.Source, 0o750), os.Chown(db.Source, 7, 8),
		os.WriteFile(dir+"/top", []byte("top\n"), 0o644), os.WriteFile(db.Source+"/rows", []byte("one\n"), 0o644),
		hostmounts.Of(nil, stack).Write(path),
	); err != nil {
		w.Fatal(err)
	}
	return all, db
}

func (w writer) prints(c Container, lines ...string) {
	w.Helper()
	start(w.T, c)
	ended(w.T, c.ID)
	want(w.T, logOf(w.T, c.ID), lines...)
}

var (
	wholeVolume = swarm.Mount{Kind: swarm.MountVolume, Source: "data", Target: "/all"}
	dbInVolume  = swarm.Mount{Kind: swarm.MountVolume, Source: "data", Target: "/store", Subpath: "db", MakeSubpath: true}
)

func TestVolumeStartsWithTheWholeDataDirectoryAndKeepsItAfterARollback(t *testing.T) {
	w := newWriter(t)
	_, db := w.dataDirectory()
	w.prints(w.next(newSpec, "cat /all/top /store/rows; stat -c %u:%g /store; echo two >/store/rows", wholeVolume, dbInVolume), "top", "one", "7:8")
	w.prints(w.next(oldSpec, "cat /store/rows", db), "two")
}

func TestDirectoryIsCopiedOnlyAfterItsWriterHasStopped(t *testing.T) {
	w := newWriter(t)
	_, db := w.dataDirectory()
	old := w.next(oldSpec, "echo ready; until test -e /store/stop; do sleep 0.1; done; mv /store/rows /store/final", db)
	start(t, old)
	if err := eventually(func() error {
		if !strings.Contains(logOf(t, old.ID), "ready") {
			return os.ErrNotExist
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	early := w.next(newSpec, "true", wholeVolume)
	if err := shared.runtime.Create(t.Context(), early); err != nil {
		t.Fatal(err)
	}
	if _, err := shared.runtime.Start(t.Context(), early.ID); err == nil || !strings.Contains(err.Error(), string(old.ID)+" still writes") {
		t.Errorf("a start next to the directory's writer returned %v", err)
	}

	if err := os.WriteFile(db.Source+"/stop", nil, 0o644); err != nil {
		t.Fatal(err)
	}
	ended(t, old.ID)
	w.prints(w.next(newSpec, "echo files: $(ls /store).", dbInVolume), "files: final stop.")
}

func TestCopyOfAMissingDirectoryFailsUntilItIsBack(t *testing.T) {
	w := newWriter(t)
	all, _ := w.dataDirectory()
	c := hostmounts.Seed{Volume: "data", Subpath: ".", Source: all.Source + ".moved"}
	if err := shared.runtime.CopyHostDirectory(t.Context(), w.stack, c); err == nil {
		t.Error("a missing directory counts as copied")
	}
	if err := errors.Join(os.Rename(all.Source, c.Source), shared.runtime.CopyHostDirectory(t.Context(), w.stack, c), os.RemoveAll(c.Source)); err != nil {
		t.Fatal(err)
	}
	w.prints(w.next(newSpec, "cat /store/rows", dbInVolume), "one")
}
