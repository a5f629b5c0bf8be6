package builds

import (
	"context"
	"errors"
	"io"
	"maps"
	"os"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/tree"
	"github.com/gitswarm/gitswarm/swarm"
)

// copyStep is how much of a copy may be waiting for the disk, twice over. More would delay the commits
// of a database on the same disk.
const copyStep = 2 << 20

// maySeed reports whether previews may start from the cache of the job's seed. The builder removes what is
// private from the copy. It cannot do that for a proxy's password, which any step may have stored.
func (j *Job) maySeed() bool {
	trusted, _ := proxySettings(false)
	untrusted, _ := proxySettings(true)
	return j.Seed != "" && maps.Equal(trusted, untrusted)
}

// roomForCopy returns how many bytes a copy may take, so that a build still fits.
func roomForCopy(dir string, settings swarm.BuildSettings) int64 {
	return readDiskCapacity(dir).spareDisk() - min(settings.Disk, comfortDisk)
}

// checkOutCopy makes a copy of a production cache the active image, and reports whether it did. No build can be
// using the original, because they run one at a time.
func (c caches) checkOutCopy(ctx context.Context, production string, size, room int64) (bool, error) {
	if found, err := c.checkOutSpare(production, size); found || err != nil {
		return err == nil, err
	}
	return copyCache(ctx, production, c.active(), size, room, func() error { return nil })
}

// copyCache reports false if the cache is missing or has another size, or if the copy would take more than room
// bytes. It calls pause between steps, and stops at its first error.
func copyCache(ctx context.Context, path, target string, size, room int64, pause func() error) (bool, error) {
	from, err := os.Open(path)
	if err != nil {
		return false, nil //nolint:nilerr // the build starts without a cache
	}
	defer from.Close()
	if info, err := from.Stat(); err != nil || info.Size() != size || allocated(info) > room {
		return false, err
	}
	to, err := os.OpenFile(target, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return false, err
	}
	defer to.Close()
	if unix.IoctlFileClone(int(to.Fd()), int(from.Fd())) == nil { // XFS and Btrfs share the blocks
		return true, nil
	}
	err = errors.Join(to.Truncate(size), copySparse(ctx, to, from, pause))
	return err == nil, err
}

// copySparse copies the data of a file without its holes, and leaves none of it in the page cache.
func copySparse(ctx context.Context, to, from *os.File, pause func() error) error {
	var previous int64
	for offset := int64(0); ctx.Err() == nil; {
		begin, end, err := tree.NextData(from, offset)
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		read, written := begin, begin
		n, err := unix.CopyFileRange(int(from.Fd()), &read, int(to.Fd()), &written, int(min(end-begin, copyStep)), 0)
		if err != nil || n == 0 {
			return errors.Join(io.ErrShortWrite, err)
		}
		// These only pace the copy. Checking the image in syncs it, and reports write errors.
		_ = unix.SyncFileRange(int(to.Fd()), begin, int64(n), unix.SYNC_FILE_RANGE_WRITE)
		if length := begin - previous; length > 0 {
			_ = unix.SyncFileRange(int(to.Fd()), previous, length, unix.SYNC_FILE_RANGE_WRITE_AND_WAIT)
			_ = unix.Fadvise(int(to.Fd()), previous, length, unix.FADV_DONTNEED)
			_ = unix.Fadvise(int(from.Fd()), previous, length, unix.FADV_DONTNEED)
		}
		previous, offset = begin, begin+int64(n)
		if err := pause(); err != nil {
			return err
		}
	}
	return context.Cause(ctx)
}
