// Package copytree copies a directory as it is: owners, modes, times, extended attributes,
// links among its files, and holes. It follows no symbolic link.
//
// The containerd library fills holes where the two lie on different file systems, as a
// container's root and a volume do.
package copytree

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// treeCopy is a copy that is under way.
type treeCopy struct {
	ctx   context.Context
	links map[[2]uint64]string // copies of files that have several names, by device and inode
}

// Copy makes the directory to, which must not exist, with all that from has.
func Copy(ctx context.Context, from, to string) error {
	c := treeCopy{ctx: ctx, links: make(map[[2]uint64]string)}
	return c.directory(from, to)
}

func (c *treeCopy) directory(from, to string) error {
	if err := os.Mkdir(to, 0o700); err != nil {
		return err
	}
	entries, err := os.ReadDir(from)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		if err := c.entry(filepath.Join(from, entry.Name()), filepath.Join(to, entry.Name())); err != nil {
			return err
		}
	}
	var stat unix.Stat_t
	if err := unix.Stat(from, &stat); err != nil {
		return &os.PathError{Op: "stat", Path: from, Err: err}
	}
	return Attributes(from, to, &stat)
}

func (c *treeCopy) entry(from, to string) error {
	if err := c.ctx.Err(); err != nil {
		return err
	}
	var stat unix.Stat_t
	if err := unix.Lstat(from, &stat); err != nil {
		return &os.PathError{Op: "stat", Path: from, Err: err}
	}
	kind := stat.Mode & unix.S_IFMT
	if kind == unix.S_IFDIR {
		return c.directory(from, to)
	}

	inode := [2]uint64{stat.Dev, stat.Ino}
	if there := c.links[inode]; there != "" {
		return os.Link(there, to)
	}
	var err error
	switch kind {
	case unix.S_IFREG:
		err = copyData(c.ctx, from, to, stat.Size)
	case unix.S_IFLNK:
		var target string
		if target, err = os.Readlink(from); err == nil {
			err = os.Symlink(target, to)
		}
	default:
		err = unix.Mknod(to, stat.Mode, int(stat.Rdev))
	}
	if err != nil {
		return fmt.Errorf("copy %s: %w", from, err)
	}
	if stat.Nlink > 1 {
		c.links[inode] = to
	}
	return Attributes(from, to, &stat)
}

// copyAtOnce bounds how much is copied before a copy that is called off ends.
const copyAtOnce = 64 << 20

// copyData copies the parts of a file that hold data.
func copyData(ctx context.Context, from, to string, size int64) (err error) {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, out.Close()) }()
	if err := out.Truncate(size); err != nil {
		return err
	}

	for at := int64(0); at < size; {
		if err := ctx.Err(); err != nil {
			return err
		}
		begin, err := in.Seek(at, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) { // a hole up to the end
			return nil
		}
		end := size
		if err != nil { // the file system knows of no holes
			begin = at
		} else if end, err = in.Seek(begin, unix.SEEK_HOLE); err != nil {
			return err
		}
		end = min(end, begin+copyAtOnce)
		if _, err := in.Seek(begin, io.SeekStart); err != nil {
			return err
		}
		if _, err := out.Seek(begin, io.SeekStart); err != nil {
			return err
		}
		if _, err := io.CopyN(out, in, end-begin); err != nil {
			return err
		}
		at = end
	}
	return nil
}

// Attributes gives a copy the owner, mode, extended attributes and times of
// its source, in the order that keeps each.
func Attributes(from, to string, stat *unix.Stat_t) error {
	if err := os.Lchown(to, int(stat.Uid), int(stat.Gid)); err != nil {
		return err
	}
	if stat.Mode&unix.S_IFMT != unix.S_IFLNK {
		if err := unix.Chmod(to, stat.Mode&0o7777); err != nil {
			return &os.PathError{Op: "chmod", Path: to, Err: err}
		}
	}
	if err := copyExtended(from, to); err != nil {
		return fmt.Errorf("copy extended attributes of %s: %w", from, err)
	}
	times := []unix.Timespec{stat.Atim, stat.Mtim}
	if err := unix.UtimesNanoAt(unix.AT_FDCWD, to, times, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return &os.PathError{Op: "set times", Path: to, Err: err}
	}
	return nil
}

func copyExtended(from, to string) error {
	names := make([]byte, 64<<10) // XATTR_LIST_MAX
	n, err := unix.Llistxattr(from, names)
	if errors.Is(err, unix.ENOTSUP) || n == 0 && err == nil {
		return nil
	}
	if err != nil {
		return err
	}
	value := make([]byte, 64<<10) // XATTR_SIZE_MAX
	for name := range strings.SplitSeq(strings.TrimRight(string(names[:n]), "\x00"), "\x00") {
		n, err := unix.Lgetxattr(from, name, value)
		if err == nil {
			err = unix.Lsetxattr(to, name, value[:n], 0)
		}
		if err != nil && !errors.Is(err, unix.ENODATA) && !errors.Is(err, unix.ENOTSUP) {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}
