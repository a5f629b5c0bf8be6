package mirror

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	"pgregory.net/rapid"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
)

// TestSyncCopiesChanges creates, writes, resizes, renames, chmods and deletes files between passes,
// and checks that the destination matches the source after each pass.
func TestSyncCopiesChanges(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		dir, err := os.MkdirTemp("", "mirror-")
		if err != nil {
			t.Fatal(err)
		}
		defer os.RemoveAll(dir)
		from := filepath.Join(dir, "from")
		if err := os.MkdirAll(filepath.Join(from, "sub"), 0o750); err != nil {
			t.Fatal(err)
		}
		c := &Copy{src: from, dst: filepath.Join(dir, "to")}
		for range 3 {
			awaitTick(t)
			for range rapid.IntRange(0, 6).Draw(t, "changes") {
				mutate(t, from)
			}
			pass := c.Sync
			if rapid.Bool().Draw(t, "live") {
				pass = c.Follow
			}
			if err := pass(t.Context()); err != nil {
				t.Fatal(err)
			}
			if want, got := describe(t, from), describe(t, c.dst); want != got {
				t.Fatalf("got destination\n%s\nwant\n%s", got, want)
			}
		}
	})
}

// awaitTick blocks until the coarse clock used for file timestamps has advanced.
func awaitTick(t rapid.TB) {
	var start, now unix.Timespec
	for now == start {
		if err := unix.ClockGettime(unix.CLOCK_REALTIME_COARSE, &now); err != nil {
			t.Fatal(err)
		}
		if start == (unix.Timespec{}) {
			start = now
		}
		runtime.Gosched()
	}
}

func TestSyncSkipsOnlyUnchangedFiles(t *testing.T) {
	from, to := t.TempDir(), t.TempDir()
	write := func(name, text string) {
		if err := errors.Join(os.WriteFile(filepath.Join(from, name), []byte(text), 0o600), os.Chtimes(filepath.Join(from, name), time.Unix(1e9, 0), time.Unix(1e9, 0))); err != nil {
			t.Fatal(err)
		}
	}
	write("same", "old")
	write("changed", "old")
	awaitTick(t)
	c := &Copy{src: from, dst: to}
	if err := c.Sync(t.Context()); err != nil {
		t.Fatal(err)
	}
	awaitTick(t)
	write("changed", "new") // same size and mtime
	if err := c.Sync(t.Context()); err != nil {
		t.Fatal(err)
	}
	if text, err := os.ReadFile(filepath.Join(to, "changed")); err != nil || string(text) != "new" || c.skipped != 1 {
		t.Errorf("got content %q (err: %v) and %d skipped files, want \"new\" and 1", text, err, c.skipped)
	}
}

// TestSyncRecreatesMissingDestination covers a migration that was interrupted after it renamed the
// copy to its final location.
func TestSyncRecreatesMissingDestination(t *testing.T) {
	from, to := t.TempDir(), filepath.Join(t.TempDir(), "new")
	if err := os.WriteFile(filepath.Join(from, "rows"), []byte("all"), 0o600); err != nil {
		t.Fatal(err)
	}
	awaitTick(t)
	c := &Copy{src: from, dst: to}
	if err := errors.Join(c.Sync(t.Context()), os.Rename(to, to+".used"), c.Sync(t.Context())); err != nil {
		t.Fatal(err)
	}
	if text, err := os.ReadFile(filepath.Join(to, "rows")); string(text) != "all" {
		t.Errorf("second copy contains %q, want \"all\" (err: %v)", text, err)
	}
}

// TestSyncRejectsReplacedSource simulates a network share that is unmounted between two passes.
// Syncing the empty mount point must not wipe the copy.
func TestSyncRejectsReplacedSource(t *testing.T) {
	dir := t.TempDir()
	from, to := filepath.Join(dir, "from"), filepath.Join(dir, "to")
	if err := errors.Join(os.Mkdir(from, 0o700), os.WriteFile(filepath.Join(from, "rows"), []byte("1"), 0o600)); err != nil {
		t.Fatal(err)
	}
	c := New(from, to)
	if err := c.Sync(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(os.Rename(from, from+".mounted"), os.Mkdir(from, 0o700)); err != nil {
		t.Fatal(err)
	}
	if err := c.Sync(t.Context()); err == nil {
		t.Error("Sync succeeded with a replaced source directory")
	}
	if _, err := os.Stat(filepath.Join(to, "rows")); err != nil {
		t.Error(err)
	}
}

func mutate(t *rapid.T, root string) {
	name := filepath.Join(root, rapid.SampledFrom([]string{"a", "b", "sub/a", "sub/b"}).Draw(t, "name"))
	other := filepath.Join(root, rapid.SampledFrom([]string{"c", "sub/c"}).Draw(t, "other"))
	switch rapid.IntRange(0, 6).Draw(t, "kind") {
	case 0:
		_ = os.WriteFile(name, bytes.Repeat([]byte{byte(rapid.IntRange(0, 255).Draw(t, "byte"))}, rapid.SampledFrom([]int{0, 1, 5000, blockSize, blockSize + 1}).Draw(t, "size")), 0o644)
	case 1:
		if file, err := os.OpenFile(name, os.O_WRONLY, 0); err == nil {
			_, _ = file.WriteAt([]byte{1}, 3) // usually keeps the size
			file.Close()
		}
	case 2:
		_ = os.Remove(name)
	case 3:
		_ = os.Rename(name, other)
	case 4:
		_ = os.Link(name, other)
	case 5:
		_ = os.Symlink("a", other)
	case 6:
		mode := os.FileMode(rapid.IntRange(0, 0o777).Draw(t, "mode"))
		if privileges.Root() != nil {
			mode |= 0o600 // only root can copy a file that its owner cannot read or write
		}
		_ = os.Chmod(name, mode)
		_ = os.Chtimes(name, time.Unix(1e9, 5000), time.Unix(1e9, 5000)) // an old mtime, so that the next change is detectable
	}
}

// describe returns the names, modes, mtimes and contents of the files under root.
func describe(t *rapid.T, root string) string {
	var text bytes.Buffer
	err := filepath.WalkDir(root, func(path string, entry os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		name, _ := filepath.Rel(root, path)
		text.WriteString(name + " " + info.Mode().String())
		switch {
		case info.Mode().IsRegular():
			data, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			text.WriteString(info.ModTime().String())
			fmt.Fprintf(&text, " %d %x", len(data), sha256.Sum256(data))
		case !info.IsDir():
			target, _ := os.Readlink(path)
			text.WriteString(target)
		}
		text.WriteString("\n")
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return text.String()
}

// TestSyncPreservesFileCapabilities guards against chown, which clears a file's capabilities.
func TestSyncPreservesFileCapabilities(t *testing.T) {
	const attribute = "security.capability"
	bindsLowPorts := []byte{1, 0, 0, 2, 0, 4, 19: 0} // struct vfs_cap_data, revision 2
	from, to := t.TempDir(), t.TempDir()
	program := filepath.Join(from, "server")
	if err := errors.Join(os.WriteFile(program, []byte("ELF"), 0o755), os.Chown(program, 1000, 1000), unix.Setxattr(program, attribute, bindsLowPorts, 0)); err != nil {
		t.Skipf("requires root and a file system with extended attributes: %v", err)
	}
	if err := New(from, to).Sync(t.Context()); err != nil {
		t.Fatal(err)
	}
	got := make([]byte, len(bindsLowPorts))
	if _, err := unix.Getxattr(filepath.Join(to, "server"), attribute, got); err != nil || !bytes.Equal(got, bindsLowPorts) {
		t.Errorf("got capabilities %x, want those of the source (err: %v)", got, err)
	}
}

// countingEntry is a directory entry that counts calls to Name.
type countingEntry struct {
	os.DirEntry
	calls *int
}

func (c countingEntry) Name() string {
	*c.calls++
	return c.DirEntry.Name()
}

// TestSyncCostIsLinear checks that a pass scales to large directories. The stack is down during the
// final pass, and upload or mail directories can hold 100,000 files.
func TestSyncCostIsLinear(t *testing.T) {
	const files = 200
	dir := t.TempDir()
	for i := range files {
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprint(i)), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	to, err := os.OpenRoot(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer to.Close()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	calls := 0
	for i, entry := range entries {
		entries[i] = countingEntry{entry, &calls}
	}
	if err := (&walker{dst: to}).removeExtraneous(".", entries); err != nil || calls > 2*files {
		t.Errorf("got %d Name calls for %d files, want at most 2 per file (err: %v)", calls, files, err)
	}

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	if err := New(dir, t.TempDir()).Sync(t.Context()); err != nil {
		t.Fatal(err)
	}
	runtime.ReadMemStats(&after)
	if perFile := (after.TotalAlloc - before.TotalAlloc) / files; perFile > blockSize/2 {
		t.Errorf("allocated %d bytes per empty file", perFile)
	}
}

// TestFinalPassSyncsChangedDirectories checks that each changed directory is fsynced. A new
// directory entry is not durable until then.
func TestFinalPassSyncsChangedDirectories(t *testing.T) {
	for name, test := range map[string]struct {
		change func(src *os.Root) error
		want   []string
	}{
		"no change":     {func(*os.Root) error { return nil }, nil},
		"new directory": {func(src *os.Root) error { return src.Mkdir("sub/new", 0o700) }, []string{"sub", "sub/new"}},
		"retargeted symlink": {func(src *os.Root) error {
			return errors.Join(src.Remove("sub/link"), src.Symlink("b", "sub/link"))
		}, []string{"sub"}},
		"file replaced by a hard link": {func(src *os.Root) error {
			return errors.Join(src.Remove("sub/b"), src.Link("sub/a", "sub/b"))
		}, []string{"sub"}},
	} {
		t.Run(name, func(t *testing.T) {
			src, dst := openTempRoot(t), openTempRoot(t)
			err := errors.Join(src.Mkdir("sub", 0o700), src.WriteFile("sub/a", nil, 0o600), src.WriteFile("sub/b", nil, 0o600),
				src.Symlink("a", "sub/link"), New(src.Name(), dst.Name()).Sync(t.Context()), test.change(src))
			if err != nil {
				t.Fatal(err)
			}
			w := new(Copy).newWalker(t.Context(), src, dst)
			err = w.copyDir(".")
			if slices.Sort(w.changed); err != nil || !slices.Equal(w.changed, test.want) {
				t.Errorf("got fsync of %q, want %q (err: %v)", w.changed, test.want, err)
			}
		})
	}
}

func openTempRoot(t *testing.T) *os.Root {
	root, err := os.OpenRoot(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { root.Close() })
	return root
}

func TestSyncRemovesDeletedXattrs(t *testing.T) {
	from, to := t.TempDir(), t.TempDir()
	names := []string{"/.", "/rows"}
	if err := os.WriteFile(from+"/rows", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		err := errors.Join(unix.Setxattr(from+name, "user.kept", nil, 0), unix.Setxattr(from+name, "user.deleted", nil, 0))
		if err != nil {
			t.Skipf("requires a file system with extended attributes: %v", err)
		}
	}
	c := New(from, to)
	err := errors.Join(c.Sync(t.Context()), unix.Removexattr(from, "user.deleted"),
		unix.Removexattr(from+"/rows", "user.deleted"), c.Sync(t.Context()))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		_, kept := unix.Getxattr(to+name, "user.kept", nil)
		_, deleted := unix.Getxattr(to+name, "user.deleted", nil)
		if kept != nil || !errors.Is(deleted, unix.ENODATA) {
			t.Errorf("%s: got %v for user.kept and %v for user.deleted, want nil and ENODATA", name, kept, deleted)
		}
	}
}
