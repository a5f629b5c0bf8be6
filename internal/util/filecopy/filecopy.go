// Package filecopy streams files as a tar archive, with the path rules of `docker cp`. The CLI and
// the node both use it, and neither trusts the archive. It does not copy devices, sockets, named
// pipes, extended attributes or setuid and setgid bits.
package filecopy

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

const maxLinks = 40 // as in Linux

// FS is a file system that files are copied from or to.
type FS struct {
	// OpenRoot opens a directory, following symbolic links.
	OpenRoot func(path string) (*os.Root, error)
	// Open opens a regular file or directory for reading. It returns ErrVirtual to leave it out.
	Open func(root *os.Root, name string) (*os.File, error)
	// Rename renames a file. It must fail if the new name is a mount point.
	Rename func(root *os.Root, from, to string) error
	// MountID identifies the mount that an entry of root is on, without following a link. Only Sync needs it.
	MountID func(root *os.Root, name string) (uint64, error)
}

// Local is the file system of this process.
var Local = FS{OpenRoot: os.OpenRoot, Open: (*os.Root).Open, Rename: (*os.Root).Rename}

// ErrVirtual is the error for files whose content the kernel generates.
var ErrVirtual = errors.New("files in /proc and /sys cannot be copied")

// Name returns the name of the top-level entry in the archive of path. It is "." if only a
// directory's contents are copied, as for "dir/.".
func Name(path string) string {
	name := filepath.Base(path)
	if name == ".." || os.IsPathSeparator(name[0]) {
		return "."
	}
	return name
}

func trimSlashes(path string) string {
	return strings.TrimRightFunc(path, func(r rune) bool { return r == '/' || r == filepath.Separator })
}

// locate returns the directory that contains path, and its name there, which need not exist. Paths
// are not cleaned, because ".." after a symbolic link is not a lexical operation.
func (f FS) locate(path string, follow bool) (*os.Root, string, error) {
	for range maxLinks {
		dir, name := filepath.Split(path)
		if name == "" || name == "." || name == ".." {
			root, err := f.OpenRoot(path)
			return root, ".", describe(path, err)
		}
		root, err := f.OpenRoot(dir + ".")
		if err != nil {
			return nil, "", describe(dir, err)
		}
		target, err := root.Readlink(name)
		if err != nil || !follow {
			return root, name, nil
		}
		root.Close()
		if path = target; !filepath.IsAbs(target) {
			path = dir + target
		}
	}
	return nil, "", fmt.Errorf("%s: too many levels of symbolic links", path)
}

// describe replaces the system call and the internal path in err with a path that the user knows.
func describe(path string, err error) error {
	if err == nil {
		return nil
	}
	if cause, ok := errors.AsType[*fs.PathError](err); ok {
		err = cause.Err
	} else if cause, ok := errors.AsType[*os.LinkError](err); ok {
		err = cause.Err
	}
	return fmt.Errorf("%q: %w", path, err)
}
