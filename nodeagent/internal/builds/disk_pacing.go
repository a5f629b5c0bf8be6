package builds

import (
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

const (
	shrinkStep  = 4 << 20
	shrinkPause = 5 * time.Millisecond
)

// queueLimits allow half a MiB in flight. I/O priorities do not apply to writeback, which would
// otherwise put over 100 MiB ahead of a database's fsync on the node's disk.
var queueLimits = map[string]int{"nr_requests": 4, "max_sectors_kb": 128}

// limitQueue applies queueLimits where the kernel allows it. They outlast the use of a loop device,
// so call restore before releasing it.
func limitQueue(device string) (restore func()) {
	previous := map[string]int64{}
	for name, limit := range queueLimits {
		file := deviceFile(device, "queue/"+name)
		previous[file] = readValue(file, "")
		_ = writeValue(file, limit)
	}
	return func() {
		for file, value := range previous {
			_ = writeValue(file, value)
		}
	}
}

func deviceFile(device, name string) string {
	return filepath.Join("/sys/block", filepath.Base(device), name)
}

// removeImage frees a sparse file in steps, because freeing gigabytes at once stalls a disk that is
// mounted with discard. It unlinks the file first, so that a crash leaves no partial image.
func removeImage(path string) error {
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return os.RemoveAll(path)
	}
	defer file.Close() // frees whatever remains
	if err := os.Remove(path); err != nil {
		return err
	}
	for fd, offset := int(file.Fd()), int64(0); ; offset += shrinkStep {
		offset, err = unix.Seek(fd, offset, unix.SEEK_DATA)
		if err != nil || unix.Fallocate(fd, unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, offset, shrinkStep) != nil {
			return nil
		}
		time.Sleep(shrinkPause)
	}
}
