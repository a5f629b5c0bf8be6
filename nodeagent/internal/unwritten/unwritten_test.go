package unwritten

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

func shell(t *testing.T, dir, script string) {
	t.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", script, err, out)
	}
}

// filled returns a marked volume, and the directory of its files.
func filled(t *testing.T) (volume, data string) {
	t.Helper()
	volume = t.TempDir()
	shell(t, volume, `mkdir -p _data/a/b; cd _data; echo one >a/b/file; echo >"$(printf 'odd\t\377')"; ln -s a link; touch -d 2020-01-01 a/b/file`)
	if err := Mark(volume); err != nil {
		t.Fatal(err)
	}
	return volume, filepath.Join(volume, dataDir)
}

func TestOnlyChangesToFilesAndLinksAreWrites(t *testing.T) {
	for script, want := range map[string]bool{
		"true": true,
		"chmod -R go= .; mkdir -p x/y; mkfifo fifo; echo 1 >a/server.pid": true,

		"echo two >a/b/file":         false,
		"touch a/new":                false,
		"rm a/b/file":                false,
		"mv a/b/file a/file":         false,
		"ln -sfn b link":             false,
		"rm ../unwritten":            false,
		"truncate -s 0 ../unwritten": false,
	} {
		volume, data := filled(t)
		shell(t, data, script)
		if got := Is(volume); got != want {
			t.Errorf("after %q, Is = %v, want %v", script, got, want)
		}
	}
}

func TestAVolumeThatWasSeenWrittenStaysWritten(t *testing.T) {
	volume, data := filled(t)
	shell(t, data, "touch new")
	Is(volume)
	shell(t, data, "rm new")
	if Is(volume) {
		t.Error("the volume is unwritten again")
	}
}

func watching(t *testing.T) (*Watcher, <-chan string) {
	written := make(chan string, 10)
	w := NewWatcher(func(dir string) { written <- dir })
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- w.Run(ctx) }()
	t.Cleanup(func() { cancel(); <-done })
	return w, written
}

// settle waits until the watcher has checked the volumes that it was given before.
func settle(t *testing.T, w *Watcher, written <-chan string) {
	t.Helper()
	unmarked := t.TempDir()
	w.Watch(unmarked)
	if got := <-written; got != unmarked {
		t.Fatalf("%s was reported, but nothing has written to it", got)
	}
}

func TestTheWatcherReportsAWriteInANewDirectory(t *testing.T) {
	w, written := watching(t)
	volume, data := filled(t)
	w.Watch(volume)
	settle(t, w, written)
	shell(t, data, "mkdir -p x/y; chmod 700 a")
	settle(t, w, written)
	shell(t, data, "echo row >x/y/table")
	if got := <-written; got != volume {
		t.Errorf("reported %s, want %s", got, volume)
	}
}

func TestALargeTreeTakesFewWatchesAndIsPolled(t *testing.T) {
	w, written := watching(t)
	volume, data := filled(t)
	for i := range 2 * maxWatches {
		if err := os.Mkdir(filepath.Join(data, fmt.Sprint("dir", i)), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	w.Watch(volume)
	settle(t, w, written)
	if n := len(w.notify.WatchList()); n > maxWatches {
		t.Errorf("%d watches, want at most %d", n, maxWatches)
	}
	shell(t, data, "echo two >a/b/file")
	if got := <-written; got != volume {
		t.Errorf("reported %s, want %s", got, volume)
	}
}

func TestAMountPointIsNoWriteUntilItHasContent(t *testing.T) {
	volume, data := filled(t)
	if err := AllowMountPoints(volume, []string{"a/config", "unused"}); err != nil {
		t.Fatal(err)
	}
	if shell(t, data, "touch a/config"); !Is(volume) {
		t.Error("the mount point counts as a write")
	}
	if shell(t, data, "echo row >a/config"); Is(volume) {
		t.Error("its content does not count")
	}
}

func TestBuildOutputIsAWriteExceptAmongSources(t *testing.T) {
	const build = "mkdir -p a/__pycache__ node_modules/x; touch a/__pycache__/m.pyc node_modules/x/index.js"
	volume, data := filled(t)
	if shell(t, data, build); Is(volume) {
		t.Error("build output does not count in a volume")
	}
	volume, data = filled(t)
	if err := MarkSources(volume); err != nil {
		t.Fatal(err)
	}
	if shell(t, data, build); !Is(volume) {
		t.Error("build output counts among sources")
	}
}

func TestAChangeDoesNotCoverWhatAContainerWritesMeanwhile(t *testing.T) {
	for script, want := range map[string]bool{"touch ours": true, "touch ours theirs": false} {
		volume, data := filled(t)
		err := Change(volume, func(mark *Manifest) error {
			shell(t, data, script)
			mark.Set("ours", VersionOf(filepath.Join(data, "ours")))
			return nil
		})
		if got := Is(volume); err != nil || got != want {
			t.Errorf("after %q, Is = %v (%v), want %v", script, got, err, want)
		}
	}
}

func TestTheWatcherReportsAFileThatStaysEmpty(t *testing.T) {
	w, written := watching(t)
	volume, data := filled(t)
	w.Watch(volume)
	settle(t, w, written)
	shell(t, data, "touch installed")
	if got := <-written; got != volume {
		t.Errorf("reported %s, want %s", got, volume)
	}
}
