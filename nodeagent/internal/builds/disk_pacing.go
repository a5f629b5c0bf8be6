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

	minRequestKB, maxRequestKB = 128, 1024

	queueTime     = 4 * time.Millisecond // how long the disk may need for a build's requests in flight
	speedSampleKB = 8 << 10
)

// queueLimits allow half a MiB in flight at first. I/O priorities do not apply to writeback, which
// would otherwise put over 100 MiB ahead of a database's fsync on the node's disk.
var queueLimits = map[string]int{"nr_requests": 4, "max_sectors_kb": minRequestKB}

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

// requestSizer enlarges a build's requests as far as the disk completes a queue of them in queueTime.
// Each request wakes several kernel threads, which run outside the build's priority and CPUs. On a
// fast disk, the smallest requests keep them busy enough to delay services.
type requestSizer struct {
	kb int64

	// The loop device's counters at the start of the sample.
	writtenKB int64
	waited    time.Duration // the sum of the requests' latencies
}

// update takes the loop device's stat file, and reports whether kb has changed. The thresholds are
// apart because each change stalls the queue.
func (r *requestSizer) update(stat string, throttled bool) bool {
	before := r.kb
	writtenKB := numberAt(stat, writtenField) * sectorSize >> 10
	waited := time.Duration(numberAt(stat, writeTimeField)) * time.Millisecond
	switch {
	case r.kb == 0, throttled:
		r.kb = minRequestKB
	case writtenKB-r.writtenKB < speedSampleKB:
		return false
	default:
		fits := (writtenKB - r.writtenKB) * int64(queueTime) / int64(max(waited-r.waited, time.Millisecond))
		for r.kb < maxRequestKB && fits >= 2*r.kb {
			r.kb *= 2
		}
		for r.kb > minRequestKB && fits < r.kb*3/4 {
			r.kb /= 2
		}
	}
	r.writtenKB, r.waited = writtenKB, waited
	return before != 0 && r.kb != before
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
