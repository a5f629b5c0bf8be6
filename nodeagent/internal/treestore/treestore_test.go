package treestore

import (
	"context"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	"pgregory.net/rapid"

	"github.com/gitswarm/gitswarm/internal/filetree"
	"github.com/gitswarm/gitswarm/internal/testutil/ramdisk"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestMain(m *testing.M) {
	ramdisk.UseForTempFiles()
	m.Run()
}

type node struct {
	mode fs.FileMode
	data string // a file's content or a link's target
}

type tree map[string]node

var directory = node{mode: fs.ModeDir | 0o755}

// manager has blobs, and counts the bytes that it sends.
type manager struct {
	blobs map[swarm.Digest][]byte
	sent  atomic.Int64
}

func newManager() *manager { return &manager{blobs: map[swarm.Digest][]byte{}} }

func (m *manager) get(_ context.Context, digest swarm.Digest) ([]byte, error) {
	if m.blobs[digest] == nil {
		return nil, fs.ErrNotExist
	}
	m.sent.Add(int64(len(m.blobs[digest])))
	return m.blobs[digest], nil
}

type failer interface{ Fatal(...any) }

func must(t failer, err error) {
	if err != nil {
		t.Fatal(err)
	}
}

func (m *manager) store(t failer, files tree) swarm.Digest {
	b := filetree.Builder{
		Limit: 1 << 30,
		Read:  func(name string) ([]byte, bool, error) { return []byte(files[name].data), false, nil },
		Put:   func(blob []byte) error { m.blobs[codec.DigestBytes(blob)] = blob; return nil },
	}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		source := filetree.Source{Path: name, Mode: files[name].mode}
		if source.Mode.Type() == fs.ModeSymlink {
			source.Target = files[name].data
		}
		must(t, b.Add(source))
	}
	root, err := b.Finish()
	must(t, err)
	return root
}

func read(t failer, dir string) tree {
	found := tree{}
	must(t, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err != nil || path == dir {
			return err
		}
		n := node{mode: info.Mode()}
		switch info.Mode().Type() {
		case fs.ModeSymlink:
			n.data, err = os.Readlink(path)
		case 0:
			var data []byte
			data, err = os.ReadFile(path)
			n.data = string(data)
		}
		found[strings.TrimPrefix(path, dir+"/")] = n
		return err
	}))
	return found
}

func drawTree(t *rapid.T, files tree, dir string, depth int) tree {
	for _, name := range []string{".env", "a", "b", "M\xfcller"} {
		path := filepath.Join(dir, name)
		switch kind := rapid.IntRange(0, 5).Draw(t, "kind"); {
		case kind == 1 && depth < 2:
			files[path] = directory
			drawTree(t, files, path, depth+1)
		case kind == 2:
			files[path] = node{fs.ModeSymlink | 0o777, rapid.SampledFrom([]string{"a", "..", "/etc"}).Draw(t, "target")}
		case kind > 2:
			mode := rapid.SampledFrom([]fs.FileMode{0o644, 0o755}).Draw(t, "mode")
			files[path] = node{mode, rapid.SampledFrom([]string{"", "one", "two"}).Draw(t, "content")}
		}
	}
	return files
}

func open(t failer, dir string) *Store {
	s, err := Open(dir)
	must(t, err)
	return s
}

func TestUpdateTurnsOneTreeIntoAnother(t *testing.T) {
	scratch, ctx := t.TempDir(), t.Context()
	rapid.Check(t, func(t *rapid.T) {
		dir, err := os.MkdirTemp(scratch, "")
		must(t, err)
		m, s := newManager(), open(t, filepath.Join(dir, "store"))
		must(t, os.Mkdir(filepath.Join(dir, "copy"), 0o755))
		checkout, err := os.OpenRoot(filepath.Join(dir, "copy"))
		must(t, err)
		defer checkout.Close()
		must(t, checkout.WriteFile("own", nil, 0o600))

		shown := m.store(t, nil)
		must(t, s.Pull(ctx, shown, m.get))
		for range 2 {
			want := drawTree(t, tree{}, ".", 0)
			root := m.store(t, want)
			must(t, s.Pull(ctx, root, m.get))
			if got := read(t, s.Path(root)); !maps.Equal(got, want) {
				t.Fatalf("pulled %v, want %v", got, want)
			}
			update, err := s.Compare([]swarm.Digest{shown}, root)
			must(t, err)
			must(t, update.Apply(checkout))
			must(t, update.Close())
			want["own"] = node{mode: 0o600}
			if got := read(t, checkout.Name()); !maps.Equal(got, want) {
				t.Fatalf("updated to %v, want %v", got, want)
			}
			shown = root
		}
	})
}

func TestNewVersionNeedsOnlyWhatChanged(t *testing.T) {
	m, dir := newManager(), t.TempDir()
	files := tree{"video": {0o644, strings.Repeat("0123456", 400_000)}}
	for i := range 1000 {
		files[fmt.Sprint("file", i)] = node{0o644, fmt.Sprint(i)}
	}
	first := m.store(t, files)
	must(t, open(t, dir).Pull(t.Context(), first, m.get))
	files["file500"] = node{0o644, "changed"}
	second := m.store(t, files)

	s := open(t, dir) // as after a restart
	m.sent.Store(0)
	must(t, s.Pull(t.Context(), second, m.get))
	if sent := m.sent.Load(); sent > 10_000 {
		t.Errorf("got %d bytes for a change of one small file", sent)
	}

	must(t, s.Sweep(func(root swarm.Digest) bool { return root == second }, time.Now().Add(time.Hour)))
	if _, err := os.Stat(s.Path(first)); err == nil || !maps.Equal(read(t, s.Path(second)), files) {
		t.Error("the sweep kept the old tree or damaged the new one")
	}
	must(t, s.Sweep(func(swarm.Digest) bool { return false }, time.Now().Add(-time.Hour)))
	must(t, s.Pull(t.Context(), second, newManager().get)) // a recent tree stays, and needs no manager
	must(t, s.Sweep(func(swarm.Digest) bool { return false }, time.Now().Add(time.Hour)))
	if left := slices.Sorted(maps.Keys(read(t, dir))); !slices.Equal(left, []string{"parts", "tmp", "trees"}) {
		t.Errorf("left after the last sweep: %v", left)
	}
}

func TestPartsOfAnInterruptedPullAreNotTrustedAfterARestart(t *testing.T) {
	m, dir := newManager(), t.TempDir()
	files := tree{"a": {0o644, "small"}, "b": {0o644, strings.Repeat("x", 200_000)}}
	root := m.store(t, files)
	err := open(t, dir).Pull(t.Context(), root, func(ctx context.Context, digest swarm.Digest) ([]byte, error) {
		if len(m.blobs[digest]) == 200_000 {
			return nil, fs.ErrClosed
		}
		return m.get(ctx, digest)
	})
	unsynced, _ := filepath.Glob(filepath.Join(dir, "parts", "*", "*"))
	if err == nil || len(unsynced) == 0 {
		t.Fatalf("the pull ended with %v and left %v", err, unsynced)
	}
	for _, path := range unsynced {
		must(t, os.Truncate(path, 0))
	}
	s := open(t, dir)
	must(t, s.Pull(t.Context(), root, m.get))
	if !maps.Equal(read(t, s.Path(root)), files) {
		t.Error("the tree has files that the power loss emptied")
	}
}

func TestNoEntryIsWrittenOutsideTheTree(t *testing.T) {
	outside := t.TempDir()
	for _, files := range []tree{
		{"link": {fs.ModeSymlink | 0o777, outside}, "link/file": {0o644, "x"}},
		{"../file": {0o644, "x"}},
		{outside + "/file": {0o644, "x"}},
	} {
		m := newManager()
		if err := open(t, t.TempDir()).Pull(t.Context(), m.store(t, files), m.get); err == nil || len(read(t, outside)) > 0 {
			t.Errorf("%v was unpacked: %v", files, err)
		}
	}
}

func TestOnlyLargeDirectoriesShareFilesThroughHardLinks(t *testing.T) {
	m, s := newManager(), open(t, t.TempDir())
	for size, shared := range map[int]bool{1: false, maxCopiedBytes: true} {
		root := m.store(t, tree{"job": {0o644, "* * * * * root true"}, "other": {0o644, strings.Repeat("x", size)}})
		must(t, s.Pull(t.Context(), root, m.get))
		var stat unix.Stat_t
		must(t, unix.Stat(filepath.Join(s.Path(root), "job"), &stat))
		if stat.Nlink > 1 != shared {
			t.Errorf("next to %d bytes, a file has %d links", size, stat.Nlink)
		}
	}
}
