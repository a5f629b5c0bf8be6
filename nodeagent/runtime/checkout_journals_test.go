package runtime

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestTheJournalOfASingleDatabaseFileFollowsIt(t *testing.T) {
	s := newShop(t)
	volume := swarm.NewVolumeID(s.stack, "db.json")
	stop := func(c Container) {
		t.Helper()
		l, err := s.r.alive(c.ID)
		if err != nil {
			t.Fatal(err)
		}
		// The cleanup outlasts Stop, and keeps any journal that is missing.
		if err := errors.Join(s.r.Stop(t.Context(), c.ID, "KILL", time.Second), l.awaitCleanup(t.Context())); err != nil {
			t.Fatal(err)
		}
	}
	hasNoJournal := func(c Container, why string) {
		t.Helper()
		if out := inside(t, c.ID, "cat /db.json-wal 2>/dev/null; true"); out != "" {
			t.Errorf("%s has the journal %q", why, out)
		}
	}

	first := s.start("1")
	inside(t, first.ID, `printf 'SQLite format 3\0' >/db.json; echo frozen >/db.json-wal; chown 1000 /db.json-wal`)
	s.reports(first, swarm.Writes{Written: 2})
	_, err := s.r.WhileFrozen(t.Context(), []swarm.VolumeID{volume}, func(swarm.TaskID) bool { return false }, time.Minute,
		func(context.Context) error {
			return exec.Command("grep", "-rq", "frozen", s.r.volumeDirOf(volume)).Run()
		})
	if err != nil {
		t.Errorf("a copy of the volume lacks the journal: %v", err)
	}
	shell := s.start("1")
	hasNoJournal(shell, "a container next to the writer")
	inside(t, first.ID, "echo last >>/db.json-wal")
	stop(first)
	stop(shell)

	second := s.start("2")
	s.sees(second, "/db.json-wal", "frozen last")
	inside(t, second.ID, "[ $(stat -c %u /db.json-wal) = 1000 ] && echo more >>/db.json-wal")
	stop(second)
	s.remove(first)
	for _, dir := range []string{filepath.Join(s.r.dir(containerID(second.ID)), journalsKeptFile), filepath.Join(s.r.volumeDirOf(volume), "journals")} {
		if err := os.RemoveAll(dir); err != nil { // as if it had ended in a power cut
			t.Fatal(err)
		}
	}
	s.remove(second)
	if err := s.r.Create(t.Context(), second); err != nil { // the task's next container never starts
		t.Fatal(err)
	}
	s.remove(second)
	third := s.start("2")
	s.sees(third, "/db.json-wal", "frozen last more")
	inside(t, third.ID, "rm /db.json-wal")
	stop(third)

	fourth := s.start("2")
	hasNoJournal(fourth, "a database that was closed")
	inside(t, fourth.ID, "echo outdated >/db.json-wal")
	stop(fourth)
	if err := os.WriteFile(filepath.Join(s.r.volumeDirOf(volume), dataDir, "db.json"), []byte("SQLite format 3\x00other"), 0o644); err != nil {
		t.Fatal(err)
	}
	hasNoJournal(s.start("2"), "another version of the database")
}

func TestTheJournalOfADatabaseFileOfTheHostOrAVolumeFollowsIt(t *testing.T) {
	s := newShop(t)
	onHost := filepath.Join(t.TempDir(), "app.db")
	inVolume := filepath.Join(s.r.volumeDirOf(swarm.NewVolumeID(s.stack, "uploads")), dataDir, "app.db")
	for file, mount := range map[string]swarm.Mount{
		onHost:   {Kind: swarm.MountBind, Source: onHost, Target: "/app.db"},
		inVolume: {Kind: swarm.MountVolume, Source: "uploads", Subpath: "app.db", Target: "/app.db"},
	} {
		write := func(content string) {
			if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte(content), 0o644)); err != nil {
				t.Fatal(err)
			}
		}
		run := func(want, script string) Container {
			t.Helper()
			c := s.container("1")
			c.Spec.Mounts, c.Spec.Files = []swarm.Mount{mount}, nil
			start(t, c)
			if got := strings.TrimSpace(inside(t, c.ID, "cat /app.db-wal 2>/dev/null; "+script)); got != want {
				t.Errorf("the journal of %s has %q, want %q", file, got, want)
			}
			return c
		}
		write("SQLite format 3\x00")
		s.remove(run("", "echo first >/app.db-wal"))

		unnoticed := run("first", "echo second >/app.db-wal")
		record := filepath.Join(s.r.dir(containerID(unnoticed.ID)), singleFilesFile)
		err := errors.Join(os.Rename(record, record+".hidden"), s.r.Stop(t.Context(), unnoticed.ID, "KILL", time.Second), os.Rename(record+".hidden", record))
		if err != nil {
			t.Fatal(err)
		}
		s.remove(unnoticed)
		s.remove(run("second", "true"))

		write("SQLite format 3\x00other")
		s.remove(run("", "true"))
	}
}
