package volumesync

import (
	"errors"
	"fmt"
	"math"
	"os"
	"runtime"
	"strconv"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/util/bytesize"
)

// disk holds the operations that tests replace to simulate crashes and full disks.
type disk struct {
	flush   func(onFileSystem *os.File) error
	space   func(dir string) (free, total int64, err error)
	clone   func(to, from *os.File) error
	extents func(*os.File) int64
}

var realDisk = disk{
	flush: func(file *os.File) error { return os.NewSyscallError("syncfs", unix.Syncfs(int(file.Fd()))) },
	space: func(dir string) (free, total int64, err error) {
		var fs unix.Statfs_t
		err = os.NewSyscallError("statfs", unix.Statfs(dir, &fs))
		return int64(fs.Bavail) * fs.Bsize, int64(fs.Blocks) * fs.Bsize, err
	},
	clone:   func(to, from *os.File) error { return unix.IoctlFileClone(int(to.Fd()), int(from.Fd())) },
	extents: countExtents,
}

// countExtents returns the number of extents in a file, or 0 if the file system does not tell.
func countExtents(file *os.File) int64 {
	const ioctlFiemap = 0xc020660b // FS_IOC_FIEMAP
	request := struct {            // struct fiemap, without room for extents
		start, length                uint64
		flags, mapped, room, padding uint32
	}{length: math.MaxInt64}
	_, _, _ = unix.Syscall(unix.SYS_IOCTL, file.Fd(), ioctlFiemap, uintptr(unsafe.Pointer(&request)))
	return int64(request.mapped)
}

// flush writes everything on the Store's file system to disk.
func (s *Store) flush() error {
	dir, err := os.Open(s.dir)
	if err != nil {
		return err
	}
	defer dir.Close()
	return s.disk.flush(dir)
}

// A sync leaves a twentieth of the disk free for services, but no more than maxReserve.
const (
	maxReserve         = 1 << 30
	spaceCheckInterval = 1 << 20 // bytes
)

// A spaceGuard stops a sync before it fills the disk.
type spaceGuard struct {
	store     *Store
	unchecked int
}

// spend checks the free space now and then, as bytes are processed.
func (g *spaceGuard) spend(bytes int) error {
	if g.unchecked += bytes; g.unchecked < spaceCheckInterval {
		return nil
	}
	g.unchecked = 0
	return g.require(0)
}

// require returns an error unless bytes can be written without using the reserve.
func (g *spaceGuard) require(bytes int64) error {
	free, total, err := g.store.disk.space(g.store.dir)
	if need := bytes + min(total/20, maxReserve); err == nil && free < need {
		return fmt.Errorf("%w: %s free, but the sync needs %s including a reserve for services",
			unix.ENOSPC, bytesize.Text(free), bytesize.Text(need))
	}
	return err
}

// See ioprio_set(2).
const (
	ioprioWhoProcess = 1
	ioprioLowest     = 2<<13 | 7 // best effort; the idle class could starve
)

// withLowPriority runs work with the lowest I/O priority. The CPU priority is unchanged, because a
// starved thread would delay garbage collection for the whole daemon.
func withLowPriority(work func() error) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if before, _, errno := unix.Syscall(unix.SYS_IOPRIO_GET, ioprioWhoProcess, 0, 0); errno == 0 {
		set := func(priority uintptr) {
			_, _, _ = unix.Syscall(unix.SYS_IOPRIO_SET, ioprioWhoProcess, 0, priority) // the priority is only a courtesy
		}
		set(ioprioLowest)
		defer set(before)
	}
	return work()
}

// vanished reports whether err means that a name was removed or now has another type.
func vanished(err error) bool {
	return errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENOTDIR) || errors.Is(err, unix.ELOOP)
}

// procPath returns a path to a name in an open directory. It stays valid if the directory is
// renamed or replaced.
func procPath(dir *os.File, name string) string { return fdPath(dir) + "/" + name }

func fdPath(file *os.File) string { return "/proc/self/fd/" + strconv.Itoa(int(file.Fd())) }

// openAt opens a name in a directory without following a symbolic link.
func openAt(dir *os.File, name string, flags int) (*os.File, error) {
	fd, err := unix.Openat(int(dir.Fd()), name, flags|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), name), nil
}

// A resolver finds paths in a tree without following any symbolic link. It opens one element at a
// time, so paths can be longer than PATH_MAX.
type resolver struct {
	root    *os.File
	dir     *os.File // the last parent, or nil
	dirPath string
}

// parent returns the directory that contains path, and the last element of path. The directory is
// valid until the next call.
func (r *resolver) parent(path string) (*os.File, string, error) {
	at := strings.LastIndexByte(path, '/')
	if at < 0 {
		return r.root, path, nil
	}
	if r.dir != nil && r.dirPath == path[:at] {
		return r.dir, path[at+1:], nil
	}
	r.forget()
	dir := r.root
	for name := range strings.SplitSeq(path[:at], "/") {
		next, err := openAt(dir, name, unix.O_PATH|unix.O_DIRECTORY)
		if dir != r.root {
			dir.Close()
		}
		if dir = next; err != nil {
			return nil, "", err
		}
	}
	r.dir, r.dirPath = dir, path[:at]
	return dir, path[at+1:], nil
}

// forget closes the cached directory.
func (r *resolver) forget() {
	if r.dir != nil {
		r.dir.Close()
		r.dir = nil
	}
}

// openRegular opens a regular file. Anything else at path, such as a device, is never opened and
// counts as missing.
func (r *resolver) openRegular(path string, flags int) (*os.File, *unix.Stat_t, error) {
	dir, name, err := r.parent(path)
	if err != nil {
		return nil, nil, err
	}
	handle, err := openAt(dir, name, unix.O_PATH)
	if err != nil {
		return nil, nil, err
	}
	defer handle.Close()
	var stat unix.Stat_t
	if err := unix.Fstat(int(handle.Fd()), &stat); err != nil {
		return nil, nil, err
	}
	if stat.Mode&unix.S_IFMT != unix.S_IFREG {
		return nil, nil, unix.ENOENT
	}
	fd, err := unix.Open(fdPath(handle), flags|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, nil, err
	}
	return os.NewFile(uintptr(fd), name), &stat, nil
}
