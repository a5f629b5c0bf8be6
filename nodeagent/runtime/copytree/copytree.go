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
	"slices"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/tree"
)

// treeCopy is a copy that is under way.
type treeCopy struct {
	ctx   context.Context
	links tree.Links // holds destination paths
	skip  []string   // source paths
}

// Copy makes the directory to, which must not exist, with all that from has.
func Copy(ctx context.Context, from, to string) error { return CopyExcept(ctx, from, to, nil) }

// CopyExcept is like Copy, but leaves out the given paths, which begin with from.
func CopyExcept(ctx context.Context, from, to string, skip []string) error {
	c := treeCopy{ctx: ctx, links: tree.Links{}, skip: skip}
	return c.directory(from, to)
}

func (c *treeCopy) directory(from, to string) error {
	if err := os.Mkdir(to, 0o700); err != nil {
		return err
	}
	if err := c.entries(from, to); err != nil {
		return err
	}
	var stat unix.Stat_t
	if err := unix.Stat(from, &stat); err != nil {
		return &os.PathError{Op: "stat", Path: from, Err: err}
	}
	return Attributes(from, to, &stat)
}

// namesAtOnce bounds the memory that a large directory takes.
const namesAtOnce = 1024

func (c *treeCopy) entries(from, to string) error {
	dir, err := os.Open(from)
	if err != nil {
		return err
	}
	defer dir.Close()
	for {
		names, err := dir.Readdirnames(namesAtOnce)
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		for _, name := range names {
			if err := c.entry(filepath.Join(from, name), filepath.Join(to, name)); err != nil {
				return err
			}
		}
	}
}

func (c *treeCopy) entry(from, to string) error {
	if err := c.ctx.Err(); err != nil || slices.Contains(c.skip, from) {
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

	if first := c.links.Earlier(to, &stat); first != "" {
		return os.Link(first, to)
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
	return Attributes(from, to, &stat)
}

// copyAtOnce bounds how much is copied before a copy that is called off ends.
const copyAtOnce = 64 << 20

// copyData shares the blocks of a file where the file system has reflinks, as XFS and Btrfs do. Otherwise it
// copies the parts that hold data, which io.CopyN does with copy_file_range(2).
func copyData(ctx context.Context, from, to string, size int64) (err error) {
	in, err := open(from, unix.O_RDONLY)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := open(to, unix.O_CREAT|unix.O_EXCL|unix.O_WRONLY)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, out.Close()) }()
	if size == 0 || unix.IoctlFileClone(int(out.Fd()), int(in.Fd())) == nil {
		return nil
	}
	if err := out.Truncate(size); err != nil {
		return err
	}

	for at := int64(0); at < size; {
		if err := ctx.Err(); err != nil {
			return err
		}
		begin, end, err := tree.NextData(in, at)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil { // the file system cannot report holes
			begin, end = at, size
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

// open is os.OpenFile without the attempt to add the file to the poller, which takes five system calls.
func open(name string, flags int) (*os.File, error) {
	for {
		fd, err := unix.Open(name, flags|unix.O_CLOEXEC, 0o600)
		if err == nil {
			return os.NewFile(uintptr(fd), name), nil
		}
		if err != unix.EINTR { // possible on FUSE
			return nil, &os.PathError{Op: "open", Path: name, Err: err}
		}
	}
}

// Attributes gives a copy the owner, mode, extended attributes and times of
// its source, in the order that keeps each.
func Attributes(from, to string, stat *unix.Stat_t) error {
	xattrs, err := tree.Path(from).Xattrs()
	if err == nil {
		err = tree.SetAttrs(to, tree.Attrs{
			UID: int(stat.Uid), GID: int(stat.Gid), Mode: stat.Mode, Symlink: stat.Mode&unix.S_IFMT == unix.S_IFLNK,
			Atime: stat.Atim, Mtime: stat.Mtim, Xattrs: xattrs, Unsupported: tree.SkipUnsupported,
		})
	}
	if err != nil {
		return fmt.Errorf("copy attributes of %s: %w", from, err)
	}
	return nil
}
