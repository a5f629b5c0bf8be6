package tree_test

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/migrate/cutover/mirror"
	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/tree"
	"github.com/gitswarm/gitswarm/nodeagent/archive"
	"github.com/gitswarm/gitswarm/nodeagent/runtime/copytree"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func lstat(t *testing.T, path string) (stat unix.Stat_t) {
	t.Helper()
	must(t, unix.Lstat(path, &stat))
	return stat
}

// xattr returns the value of an extended attribute, or the text of the error.
func xattr(path, name string) string {
	value := make([]byte, 100)
	n, err := unix.Lgetxattr(path, name, value)
	if err != nil {
		return err.Error()
	}
	return string(value[:n])
}

// sampleTree creates a directory that contains a symlink to the given outside path. If special
// files are requested, it adds a FIFO and a hard link to the symlink. When run as root, it then
// also adds a device.
func sampleTree(t *testing.T, outside string, special bool) string {
	dir, old := t.TempDir(), time.Date(2020, 1, 2, 3, 4, 5, 678, time.UTC)
	must(t, os.Mkdir(dir+"/data", 0o750), os.WriteFile(dir+"/data/rows", []byte("rows"), 0o640))
	must(t, os.Link(dir+"/data/rows", dir+"/same"), os.Symlink(outside, dir+"/link"))
	sparse, err := os.Create(dir + "/sparse")
	must(t, err)
	_, err = sparse.WriteAt([]byte("middle"), 8<<20)
	must(t, err, sparse.Truncate(16<<20), sparse.Close())
	if special {
		must(t, unix.Mkfifo(dir+"/pipe", 0o600), os.Link(dir+"/link", dir+"/zlink"))
	}
	xattrs := map[string]string{"user.a=b%": "kept\x00", "user.empty": ""}
	if privileges.Root() == nil {
		must(t, os.Chown(dir+"/data/rows", 999, 3_000_000), os.Lchown(dir+"/link", 998, 997))
		xattrs["security.capability"] = string([]byte{1, 0, 0, 2, 0, 4, 19: 0}) // struct vfs_cap_data, revision 2
		if special {
			must(t, unix.Mknod(dir+"/null", unix.S_IFCHR|0o666, int(unix.Mkdev(1, 3))))
		}
	}
	for _, path := range []string{dir + "/data", dir + "/data/rows"} {
		for name, value := range xattrs {
			if err := unix.Setxattr(path, name, []byte(value), 0); !errors.Is(err, unix.ENOTSUP) {
				must(t, err)
			}
		}
		must(t, os.Chtimes(path, old, old))
	}
	must(t, unix.Chmod(dir+"/data/rows", 0o4711))
	return dir
}

func TestEveryCopierPreservesTheTree(t *testing.T) {
	for name, copier := range map[string]struct {
		copy    func(ctx context.Context, from, to string) error
		special bool // copies special files, and the times and hard links of symlinks
	}{
		"copytree": {copytree.Copy, true},
		"mirror":   {func(ctx context.Context, from, to string) error { return mirror.New(from, to).Sync(ctx) }, false},
		"archive": {func(ctx context.Context, from, to string) error {
			var stream bytes.Buffer
			_, err := archive.Pack(ctx, from, &stream, nil)
			return errors.Join(err, archive.Unpack(ctx, &stream, to))
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			outside := t.TempDir()
			before := lstat(t, outside)
			from, to := sampleTree(t, outside, copier.special), filepath.Join(t.TempDir(), "copy")
			must(t, copier.copy(t.Context(), from, to))
			must(t, filepath.WalkDir(from, func(path string, entry os.DirEntry, err error) error {
				must(t, err)
				compare(t, to+path[len(from):], path, copier.special || entry.Type() != os.ModeSymlink)
				return nil
			}))
			if sparse := lstat(t, to+"/sparse"); sparse.Blocks*512 > 2<<20 {
				t.Errorf("sparse file occupies %d bytes", sparse.Blocks*512)
			}
			if after := lstat(t, outside); after != before {
				t.Errorf("target of a symlink changed from %+v to %+v", before, after)
			}
		})
	}
}

func compare(t *testing.T, copied, source string, times bool) {
	t.Helper()
	got, want := lstat(t, copied), lstat(t, source)
	if got.Mode != want.Mode || got.Uid != want.Uid || got.Gid != want.Gid || got.Nlink != want.Nlink ||
		got.Rdev != want.Rdev || times && got.Mtim != want.Mtim {
		t.Errorf("%s: got %+v, want %+v", copied, got, want)
	}
	for _, name := range []string{"user.a=b%", "user.empty", "security.capability"} {
		if got, want := xattr(copied, name), xattr(source, name); got != want {
			t.Errorf("%s: attribute %s = %q, want %q", copied, name, got, want)
		}
	}
	content := func(path string) string {
		if want.Mode&unix.S_IFMT != unix.S_IFREG {
			target, _ := os.Readlink(path) // empty for other types
			return target
		}
		data, err := os.ReadFile(path)
		must(t, err)
		return string(data)
	}
	if content(copied) != content(source) {
		t.Errorf("%s: content differs from the source", copied)
	}
}

func TestUnsupportedXattrFailsUnlessSkipped(t *testing.T) {
	dir, xattrs := tree.Path(t.TempDir()), map[string]string{"unknown.namespace": "x"}
	if err := dir.SetXattrs(xattrs, tree.FailUnsupported); !errors.Is(err, unix.ENOTSUP) {
		t.Errorf("got %v, want ENOTSUP", err)
	}
	must(t, dir.SetXattrs(xattrs, tree.SkipUnsupported))
}

func TestPruneXattrsLeavesSecurityLabels(t *testing.T) {
	dir := t.TempDir()
	xattrs := map[string]string{"security.label": "host", "user.deleted": "x"}
	if err := tree.Path(dir).SetXattrs(xattrs, tree.FailUnsupported); err != nil {
		t.Skipf("requires root and a file system with extended attributes: %v", err)
	}
	must(t, tree.Path(dir).PruneXattrs(nil))
	if label, deleted := xattr(dir, "security.label"), xattr(dir, "user.deleted"); label != "host" || deleted == "x" {
		t.Errorf("got security.label = %q and user.deleted = %q, want only the label", label, deleted)
	}
}

func TestLinksDistinguishesDevices(t *testing.T) {
	links := tree.Links{}
	a, b := &unix.Stat_t{Dev: 1, Ino: 7, Nlink: 2}, &unix.Stat_t{Dev: 2, Ino: 7, Nlink: 2}
	got := [...]string{links.Earlier("a", a), links.Earlier("b", b), links.Earlier("c", a), links.Earlier("d", b)}
	if want := [...]string{"", "", "a", "b"}; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
