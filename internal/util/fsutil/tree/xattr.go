package tree

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// maxXattrSize is XATTR_LIST_MAX and XATTR_SIZE_MAX, in bytes.
const maxXattrSize = 64 << 10

// A File gives access to the extended attributes of one file.
type File struct {
	path string
	open *os.File // if nil, path is used
}

// Path refers to the file at path. A final symbolic link is not followed.
func Path(path string) File { return File{path: path} }

// Opened refers to an open file, even if the file is later renamed or deleted.
func Opened(file *os.File) File { return File{open: file} }

// Xattrs returns the file's extended attributes. A file system without support for them has none.
func (f File) Xattrs() (map[string]string, error) {
	names, err := f.xattrNames()
	if len(names) == 0 {
		return nil, err
	}
	xattrs, value := make(map[string]string), make([]byte, maxXattrSize)
	for _, name := range names {
		var n int
		if f.open != nil {
			n, err = unix.Fgetxattr(int(f.open.Fd()), name, value)
		} else {
			n, err = unix.Lgetxattr(f.path, name, value)
		}
		if err == nil {
			xattrs[name] = string(value[:n])
		} else if !absent(err) {
			return nil, fmt.Errorf("read extended attribute %s: %w", name, err)
		}
	}
	return xattrs, nil
}

func (f File) xattrNames() (names []string, err error) {
	list, n := make([]byte, maxXattrSize), 0
	if f.open != nil {
		n, err = unix.Flistxattr(int(f.open.Fd()), list)
	} else {
		n, err = unix.Llistxattr(f.path, list)
	}
	if errors.Is(err, unix.ENOTSUP) || n == 0 && err == nil {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list extended attributes: %w", err)
	}
	return strings.Split(strings.TrimRight(string(list[:n]), "\x00"), "\x00"), nil
}

// Unsupported selects how to handle an extended attribute that the destination cannot store.
type Unsupported int

// The values of Unsupported.
const (
	FailUnsupported Unsupported = iota
	SkipUnsupported
)

// SetXattrs sets the given extended attributes and leaves all others unchanged.
func (f File) SetXattrs(xattrs map[string]string, unsupported Unsupported) error {
	for _, name := range slices.Sorted(maps.Keys(xattrs)) {
		var err error
		if f.open != nil {
			err = unix.Fsetxattr(int(f.open.Fd()), name, []byte(xattrs[name]), 0)
		} else {
			err = unix.Lsetxattr(f.path, name, []byte(xattrs[name]), 0)
		}
		if err != nil && (unsupported == FailUnsupported || !absent(err)) {
			return fmt.Errorf("set extended attribute %s: %w", name, err)
		}
	}
	return nil
}

// PruneXattrs removes all extended attributes except the given ones. It also leaves attributes that
// the host assigns automatically, such as SELinux labels and NFSv4 ACLs, because they cannot be
// removed.
func (f File) PruneXattrs(keep map[string]string) error {
	names, err := f.xattrNames()
	if err != nil {
		return err
	}
	for _, name := range names {
		if _, kept := keep[name]; kept || !removable(name) {
			continue
		}
		if f.open != nil {
			err = unix.Fremovexattr(int(f.open.Fd()), name)
		} else {
			err = unix.Lremovexattr(f.path, name)
		}
		if err != nil && !absent(err) {
			return fmt.Errorf("remove extended attribute %s: %w", name, err)
		}
	}
	return nil
}

func removable(name string) bool {
	return strings.HasPrefix(name, "user.") || strings.HasPrefix(name, "trusted.") ||
		strings.HasPrefix(name, "system.posix_acl_") || name == "security.capability"
}

// absent reports whether err means that an attribute does not or cannot exist.
func absent(err error) bool { return errors.Is(err, unix.ENODATA) || errors.Is(err, unix.ENOTSUP) }
