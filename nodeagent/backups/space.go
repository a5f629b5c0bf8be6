package backups

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/util/bytesize"
)

// maxReserve caps the tenth of a file system that backups leave free for volumes, images and the
// Raft log.
const maxReserve = 1 << 30

// space returns the bytes that backups may still use on a file system, and its reserve.
func space(stat unix.Statfs_t) (available, reserve int64) {
	if stat.Blocks == 0 { // the file system does not report a size
		return math.MaxInt64, 0
	}
	reserve = min(int64(stat.Blocks)*stat.Bsize/10, maxReserve)
	return max(int64(stat.Bavail)*stat.Bsize-reserve, 0), reserve
}

// Available returns how many bytes of backups can still be stored.
func (f Files) Available() (int64, error) {
	var stat unix.Statfs_t
	err := unix.Statfs(f.Dir, &stat)
	if errors.Is(err, fs.ErrNotExist) {
		err = unix.Statfs(filepath.Dir(f.Dir), &stat)
	}
	if err != nil {
		return 0, fmt.Errorf("check free space for backups: %w", err)
	}
	available, _ := space(stat)
	return available, nil
}

// reserveWriter writes to a file until only the reserve of its file system is free. It checks
// before every write, because other programs use the same disk.
type reserveWriter struct{ file *os.File }

// Write implements io.Writer.
func (w reserveWriter) Write(p []byte) (int, error) {
	var stat unix.Statfs_t
	if err := unix.Fstatfs(int(w.file.Fd()), &stat); err != nil {
		return 0, fmt.Errorf("check free space: %w", err)
	}
	if available, reserve := space(stat); int64(len(p)) > available {
		return 0, fmt.Errorf("not enough disk space (backups leave %s free); free up space, lower keep:, or add a node or backup target", bytesize.Text(reserve))
	}
	return w.file.Write(p)
}

// removeAbandoned deletes the partial files that a crash left behind. Writers lock their files, and
// the age limit covers the moment between creating a file and locking it.
func (f Files) removeAbandoned() {
	names, _ := fs.Glob(os.DirFS(f.Dir), "*/*/*"+partialSuffix) // the pattern is valid
	for _, name := range names {
		file, err := os.Open(filepath.Join(f.Dir, name))
		if err != nil {
			continue
		}
		info, err := file.Stat()
		if err == nil && time.Since(info.ModTime()) > time.Minute && lock(file) == nil {
			_ = os.Remove(file.Name()) // the next backup tries again
		}
		file.Close()
	}
}

func lock(file *os.File) error { return unix.Flock(int(file.Fd()), unix.LOCK_EX|unix.LOCK_NB) }
