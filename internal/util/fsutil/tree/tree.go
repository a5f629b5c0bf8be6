// Package tree provides primitives for copying a directory tree exactly, including owners, modes,
// times, extended attributes, hard links and sparse files. It does not walk trees or sync them to
// disk, because each caller needs different guarantees there.
package tree

import (
	"errors"
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// Attrs is the metadata of a file of any type.
type Attrs struct {
	UID, GID     int
	Mode         uint32 // permissions, and the setuid, setgid and sticky bits
	Symlink      bool   // a symbolic link has no mode of its own
	Atime, Mtime unix.Timespec
	Xattrs       map[string]string
	Unsupported  Unsupported
}

// SetAttrs applies attrs to path without following a final symbolic link. It sets the owner first,
// because chown clears the setuid and setgid bits and file capabilities.
func SetAttrs(path string, attrs Attrs) error {
	if err := os.Lchown(path, attrs.UID, attrs.GID); err != nil {
		return err
	}
	if !attrs.Symlink {
		if err := unix.Chmod(path, attrs.Mode&0o7777); err != nil {
			return &os.PathError{Op: "chmod", Path: path, Err: err}
		}
	}
	if err := Path(path).SetXattrs(attrs.Xattrs, attrs.Unsupported); err != nil {
		return err
	}
	times := []unix.Timespec{attrs.Atime, attrs.Mtime}
	if err := unix.UtimesNanoAt(unix.AT_FDCWD, path, times, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return &os.PathError{Op: "set times", Path: path, Err: err}
	}
	return nil
}

// Links records the first name seen for each hard-linked file, by device and inode number.
type Links map[[2]uint64]string

// Earlier returns the name under which a hard-linked file was first seen. If the file is new,
// Earlier records the given name and returns "".
func (l Links) Earlier(name string, stat *unix.Stat_t) string {
	if stat.Mode&unix.S_IFMT == unix.S_IFDIR {
		return ""
	}
	inode := [2]uint64{stat.Dev, stat.Ino}
	first := l[inode]
	if first == "" && stat.Nlink > 1 {
		l[inode] = name
	}
	return first
}

// NextData returns the next range of a sparse file that contains data, starting at the given
// offset. It returns io.EOF if only holes remain. It changes the file's seek position.
func NextData(file *os.File, offset int64) (begin, end int64, err error) {
	begin, err = file.Seek(offset, unix.SEEK_DATA)
	if errors.Is(err, unix.ENXIO) {
		return 0, 0, io.EOF
	}
	if err != nil {
		return 0, 0, err
	}
	end, err = file.Seek(begin, unix.SEEK_HOLE)
	return begin, end, err
}
