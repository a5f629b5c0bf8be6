package dirswap

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func expectFiles(t *testing.T, dir string, want ...string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	var got []string
	for _, entry := range entries {
		got = append(got, entry.Name())
	}
	if err != nil || !slices.Equal(got, want) {
		t.Fatalf("%s has %q (%v), want %q", dir, got, err, want)
	}
}

// onEachFileSystem runs a test with a host directory next to the node's data, and with one in memory.
func onEachFileSystem(t *testing.T, test func(*testing.T, Swap)) {
	for name, parent := range map[string]string{"same": "", "other": "/dev/shm"} {
		t.Run(name, func(t *testing.T) {
			data := t.TempDir()
			host, err := os.MkdirTemp(parent, "dirswap")
			must(t, err)
			t.Cleanup(func() { must(t, os.RemoveAll(host)) })
			s := Swap{Dir: host, Staged: filepath.Join(data, "staged"), Aside: filepath.Join(data, "aside", "1"), Work: filepath.Join(data, "work")}
			must(t, os.MkdirAll(filepath.Join(s.Staged, dataDir), 0o750))
			must(t, os.Mkdir(filepath.Join(host, lostFound), 0o700))
			for _, file := range []string{host + "/both", host + "/old", s.Staged + "/_data/both", s.Staged + "/_data/new"} {
				must(t, os.WriteFile(file, []byte(file), 0o600))
			}
			test(t, s)
		})
	}
}

func expectSwapped(t *testing.T, s Swap) {
	t.Helper()
	expectFiles(t, s.Dir, "both", lostFound, "new")
	expectFiles(t, s.Aside, dataDir)
	expectFiles(t, filepath.Join(s.Aside, dataDir), "both", "old")
	content, err := os.ReadFile(filepath.Join(s.Dir, "both"))
	must(t, err)
	info, err := os.Stat(s.Dir)
	must(t, err)
	if string(content) != s.Staged+"/_data/both" || info.Mode().Perm() != 0o750 || exists(s.Staged) || exists(s.Work) {
		t.Fatalf("got %q and mode %v, want the restored file and mode, and nothing left over", content, info.Mode())
	}
}

func TestSwapKeepsTheFormerFilesAndCanBeRepeated(t *testing.T) {
	onEachFileSystem(t, func(t *testing.T, s Swap) {
		for range 2 {
			must(t, s.Run(t.Context()))
			expectSwapped(t, s)
		}
	})
}

func TestSwapThatWasInterruptedBeforeItsCommitChangesNothing(t *testing.T) {
	onEachFileSystem(t, func(t *testing.T, s Swap) {
		must(t, s.prepare(t.Context()))
		must(t, s.Settle())
		expectFiles(t, s.Dir, "both", lostFound, "old")

		canceled, cancel := context.WithCancel(t.Context())
		cancel()
		if s.Run(canceled) == nil {
			t.Fatal("a canceled swap succeeded")
		}
		expectFiles(t, s.Dir, "both", lostFound, "old")

		must(t, s.prepare(t.Context()))
		must(t, s.Run(t.Context()))
		expectSwapped(t, s)
	})
}

func TestSwapThatWasInterruptedAfterItsCommitIsCompleted(t *testing.T) {
	onEachFileSystem(t, func(t *testing.T, s Swap) {
		must(t, s.prepare(t.Context()))
		must(t, os.Rename(s.Work, s.Aside))
		must(t, Swap{Dir: s.Dir, Aside: s.Aside, Work: s.Work}.Settle())
		expectSwapped(t, s)
	})
}
