package pressure

import (
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/util/bytesize"
)

// A disk is low below these limits, and until recoveryPercent of the limit is free.
const (
	minFreeBytes        = 2 << 30
	minFreeInodePercent = 2
	recoveryPercent     = 125
)

// statTimeout is how long a sample waits for a file system, which may be a share whose server is down.
const statTimeout = 200 * time.Millisecond

// diskSample holds bytes and numbers of inodes. A total is 0 if it could not be read, or if there is no limit.
type diskSample struct {
	device                  uint64
	free, total             int64
	freeInodes, totalInodes int64
}

func statDisk(dir string) diskSample {
	var file unix.Stat_t
	var fs unix.Statfs_t
	if unix.Stat(dir, &file) != nil || unix.Statfs(dir, &fs) != nil { // workers lack some directories
		return diskSample{}
	}
	return diskSample{file.Dev, int64(fs.Bavail) * fs.Bsize, int64(fs.Blocks) * fs.Bsize, int64(fs.Ffree), int64(fs.Files)}
}

// disk follows the file system of one directory.
type disk struct {
	pending chan diskSample // of a system call that has not returned; nil otherwise

	below     int64 // a power of two that the free space is under, or 0 if there is enough
	lowInodes bool
	forecast  forecast
}

// sample never has more than one system call in progress. Its goroutine ends with that call.
func (d *disk) sample(stat func() diskSample) diskSample {
	if d.pending == nil {
		result := make(chan diskSample, 1)
		d.pending = result
		go func() { result <- stat() }()
	}
	select {
	case s := <-d.pending:
		d.pending = nil
		return s
	case <-time.After(statTimeout):
		return diskSample{}
	}
}

// observe keeps the previous result while the file system does not respond, and drops it if the directory is gone.
func (d *disk) observe(now time.Time, s diskSample, limit int64) {
	if s.total == 0 {
		if d.pending == nil {
			*d = disk{}
		}
		return
	}
	d.forecast.observe(now, s.free)

	inodeLimit := s.totalInodes * minFreeInodePercent / 100
	d.lowInodes = s.freeInodes < inodeLimit || d.lowInodes && s.freeInodes < inodeLimit*recoveryPercent/100

	below := int64(0)
	for ; s.free < limit && limit >= 1<<20; limit /= 2 {
		below = limit
	}
	if below > 0 && below < d.below || s.free >= d.below*recoveryPercent/100 {
		d.below = below
	}
}

func (d *disk) warning(dir string) string {
	switch {
	case d.lowInodes:
		return "almost no inodes are free on " + dir
	case d.below > 0:
		return "less than " + bytesize.Text(d.below) + " free on " + dir
	}
	return ""
}

// worseThan orders disks as the problems are: by inodes, then space, then growth.
func (d *disk) worseThan(other *disk) bool {
	switch {
	case d.lowInodes != other.lowInodes:
		return d.lowInodes
	case d.below != other.below:
		return other.below == 0 || d.below != 0 && d.below < other.below
	}
	return d.forecast.within != 0 && (other.forecast.within == 0 || d.forecast.within < other.forecast.within)
}

// LowSpace returns a warning if the file system of dir is low on space or inodes right now, and otherwise "".
func LowSpace(dir string) string {
	var d disk
	d.observe(time.Now(), statDisk(dir), minFreeBytes)
	return d.warning(dir)
}
