package archive

import (
	"context"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/tree"
)

// entry is a file or directory visited by walk.
type entry struct {
	name string // relative to the root, which is "."
	path string // relative to the parent's file descriptor, so a directory replaced by a symlink is not followed
	stat unix.Stat_t
}

func (e entry) kind() uint32 { return e.stat.Mode & unix.S_IFMT }

// walk visits dir and everything in it except sockets, in lexical order with parents first.
func walk(ctx context.Context, dir string, visit func(entry) error) error {
	return walkAs(ctx, dir, ".", visit)
}

// walkAs is walk with a name for dir. Unless that is ".", a parent that only has dir is visited first.
func walkAs(ctx context.Context, dir, name string, visit func(entry) error) error {
	root, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	self := entry{name: name, path: handle(root) + "/."}
	if err := unix.Stat(self.path, &self.stat); err != nil {
		return &os.PathError{Op: "stat", Path: dir, Err: err}
	}
	if name != "." {
		parent := entry{name: ".", path: self.path, stat: self.stat}
		parent.stat.Mode, parent.stat.Uid, parent.stat.Gid = unix.S_IFDIR|0o711, uint32(os.Geteuid()), uint32(os.Getegid())
		if err := visit(parent); err != nil {
			return err
		}
	}
	if err := visit(self); err != nil {
		return err
	}
	return walkDir(ctx, root, name, visit)
}

func walkDir(ctx context.Context, dir *os.File, name string, visit func(entry) error) error {
	names, err := dir.Readdirnames(-1)
	if err != nil {
		return fmt.Errorf("list %s: %w", name, err)
	}
	slices.Sort(names)
	for _, base := range names {
		if err := ctx.Err(); err != nil {
			return err
		}
		e := entry{name: path.Join(name, base), path: handle(dir) + "/" + base}
		if err := unix.Lstat(e.path, &e.stat); err != nil {
			return &os.PathError{Op: "stat", Path: e.name, Err: err}
		}
		if e.kind() == unix.S_IFSOCK {
			continue
		}
		if err := visit(e); err != nil {
			return fmt.Errorf("%s: %w", e.name, err)
		}
		if e.kind() != unix.S_IFDIR {
			continue
		}
		child, err := open(e.path, unix.O_RDONLY|unix.O_DIRECTORY, 0)
		if err != nil {
			return err
		}
		err = walkDir(ctx, child, e.name, visit)
		child.Close()
		if err != nil {
			return err
		}
	}
	return nil
}

// Size returns the disk usage in bytes of the regular files in dir.
func Size(ctx context.Context, dir string) (bytes int64, err error) {
	bytes, _, err = SizeAndChange(ctx, dir)
	return bytes, err
}

// SizeAndChange is like Size, and also returns when anything in dir last changed. Unlike a modification
// time, that cannot be set back. Renaming dir itself does not count.
func SizeAndChange(ctx context.Context, dir string) (bytes int64, changed time.Time, err error) {
	links := tree.Links{}
	err = walk(ctx, dir, func(e entry) error {
		if at := time.Unix(e.stat.Ctim.Unix()).UTC(); e.name != "." && at.After(changed) {
			changed = at
		}
		if e.kind() == unix.S_IFREG && links.Earlier(e.name, &e.stat) == "" {
			bytes += onDisk(e.stat)
		}
		return nil
	})
	return bytes, changed, err
}

func onDisk(stat unix.Stat_t) int64 { return stat.Blocks * 512 }

func handle(dir *os.File) string { return fmt.Sprintf("/proc/self/fd/%d", dir.Fd()) }

// open opens a file without following a final symbolic link.
func open(name string, flags int, mode uint32) (*os.File, error) {
	fd, err := unix.Open(name, flags|unix.O_NOFOLLOW|unix.O_CLOEXEC, mode)
	if err != nil {
		return nil, &os.PathError{Op: "open", Path: path.Base(name), Err: err}
	}
	return os.NewFile(uintptr(fd), name), nil
}

// recordXattrPrefix is the PAX record prefix for extended attributes, as used by GNU tar and
// bsdtar.
const recordXattrPrefix = "SCHILY.xattr."

var (
	escape   = strings.NewReplacer("%", "%25", "=", "%3D") // a PAX key cannot contain "="
	unescape = strings.NewReplacer("%25", "%", "%3D", "=")
)

// readXattrs returns an entry's extended attributes as PAX records.
func readXattrs(e entry) (map[string]string, error) {
	xattrs, err := tree.Path(e.path).Xattrs()
	records := make(map[string]string, len(xattrs))
	for name, value := range xattrs {
		records[recordXattrPrefix+escape.Replace(name)] = value
	}
	return records, err
}

// parseXattrs returns the extended attributes in an entry's PAX records.
func parseXattrs(records map[string]string) map[string]string {
	xattrs := make(map[string]string)
	for key, value := range records {
		if name, ok := strings.CutPrefix(key, recordXattrPrefix); ok {
			xattrs[unescape.Replace(name)] = value
		}
	}
	return xattrs
}
