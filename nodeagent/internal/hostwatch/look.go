package hostwatch

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/singleflight"
	"golang.org/x/sys/unix"
)

const (
	lookTimeout     = 5 * time.Second // a network share may hang for good
	maxEmptyEntries = 1000            // a tree with more entries holds data, even if none is a file
)

// temporaryRoots are cleaned by the system, at boot or by age. It is a variable for tests.
var temporaryRoots = []string{"/tmp/", "/var/tmp/"}

// identity distinguishes a directory from a later one at its path, and from the mount point beneath it. Device
// numbers change with a reboot. It is zero for what does not exist.
type identity struct {
	Inode uint64 `json:"inode"`
	Born  int64  `json:"born,omitempty"` // in Unix nanoseconds, if the file system knows
}

// sight is what a look at a path has found.
type sight struct {
	directory identity
	hasFiles  bool
	isFile    bool // the path is a regular file
	remote    bool // other hosts may change it

	// temporary is the entry of a temporary root that the path is below. While that lasts, nothing was cleaned.
	temporary  identity
	disposable bool // the path is such an entry itself
}

func (r *Record) look(ctx context.Context, path string) (sight, bool) {
	return inTime(ctx, &r.looks, path, lookAt)
}

// inTime reports false if the path could not be read in time. A read that hangs is not repeated.
func inTime[T any](ctx context.Context, reads *singleflight.Group, path string, read func(string) (T, error)) (none T, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	select {
	case result := <-reads.DoChan(path, func() (any, error) { return read(filepath.Clean(path)) }):
		return result.Val.(T), result.Err == nil
	case <-ctx.Done():
		return none, false
	}
}

func lookAt(path string) (s sight, err error) {
	for _, root := range temporaryRoots {
		if rest, below := strings.CutPrefix(path+"/", root); below {
			first, deeper, _ := strings.Cut(rest, "/")
			s.temporary, _, _ = identify(root + first) // what cannot be read counts as cleaned
			s.disposable = deeper == ""
		}
	}
	var kind uint16
	if s.directory, kind, err = identify(path); err != nil || kind != unix.S_IFDIR {
		s.isFile = kind == unix.S_IFREG
		s.hasFiles = s.isFile
		return s, err
	}
	var stat unix.Statfs_t
	if unix.Statfs(path, &stat) == nil {
		s.remote = slices.Contains([]uint32{
			unix.NFS_SUPER_MAGIC, unix.CIFS_SUPER_MAGIC, unix.SMB2_SUPER_MAGIC, unix.CEPH_SUPER_MAGIC, unix.FUSE_SUPER_MAGIC,
		}, uint32(stat.Type))
	}
	budget := maxEmptyEntries
	s.hasFiles, err = hasFiles(path, &budget)
	return s, err
}

func identify(path string) (id identity, kind uint16, _ error) {
	var stat unix.Statx_t
	err := unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_TYPE|unix.STATX_INO|unix.STATX_BTIME, &stat)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENOTDIR) {
		return id, 0, nil
	}
	if id.Inode = stat.Ino; stat.Mask&unix.STATX_BTIME != 0 {
		id.Born = time.Unix(stat.Btime.Sec, int64(stat.Btime.Nsec)).UnixNano()
	}
	return id, stat.Mode & unix.S_IFMT, err
}

// hasFiles reports whether a tree has a regular file. Sockets are no data, and empty directories appear
// when something is mounted below a mount point that lacks its disk.
func hasFiles(path string, budget *int) (bool, error) {
	dir, err := os.OpenFile(path, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return false, err
	}
	defer dir.Close()
	for {
		entries, err := dir.ReadDir(32)
		if *budget -= len(entries); *budget < 0 || slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Type().IsRegular() }) {
			return true, nil
		}
		for _, e := range entries {
			if !e.IsDir() || e.Name() == "lost+found" {
				continue
			}
			if found, err := hasFiles(filepath.Join(path, e.Name()), budget); found || err != nil && !errors.Is(err, fs.ErrNotExist) {
				return found, err
			}
		}
		if errors.Is(err, io.EOF) {
			return false, nil
		} else if err != nil {
			return false, err
		}
	}
}
