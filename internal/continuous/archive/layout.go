// Package archive stores recovery windows on a backup target, and reads them back. The names of the objects are
// a storage format, and docs/guides/continuous-backups.md tells users to rely on them.
package archive

import (
	"context"
	"crypto/sha256"
	"fmt"
	"path"
	"strconv"
	"time"

	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/internal/offsite"
	"github.com/gitswarm/gitswarm/swarm"
)

// VolumeDir returns the directory that has one subdirectory for each window of a volume.
func VolumeDir(volume swarm.VolumeID) string {
	return offsite.VolumesDir + string(volume) + "/continuous/"
}

// Dir returns the directory of a window.
func Dir(w continuous.Window) string { return VolumeDir(w.Volume) + w.ID + "/" }

// BaseKey returns the key of a base backup.
func BaseKey(w continuous.Window, id string) string { return Dir(w) + "base/" + id + ".tar.zst.age" }

// LogDir returns the directory that has one subdirectory for each segment of a window's log.
func LogDir(w continuous.Window) string { return Dir(w) + "log/" }

// A Chunk is a piece of the log within one segment. Its key has all its fields, because nodes cannot decrypt.
// A chunk without bytes only carries a later Mark. Chunks may overlap if an upload was repeated.
type Chunk struct {
	Start, End continuous.LSN
	Mark       continuous.Mark // the latest one that the log up to End satisfies; its time has whole milliseconds
	Sum        string          // see Sum
}

// chunkName has the offset in the segment, the length, the mark's time and position, and the sum.
const chunkName = "%010d-%010d-%013d-%016X-%16s.zst.age"

// Sum returns the checksum of a chunk's bytes.
func Sum(data []byte) string {
	digest := sha256.Sum256(data)
	return sumText(digest[:])
}

func sumText(digest []byte) string { return fmt.Sprintf("%.8x", digest) }

// Key returns the key of a chunk. The keys of a window sort in the order of the log.
func (c Chunk) Key(w continuous.Window) string {
	offset := int64(c.Start) % w.Server.SegmentSize
	name := fmt.Sprintf(chunkName, offset, uint64(c.End-c.Start), max(c.Mark.Time.UnixMilli(), 0), uint64(c.Mark.LSN), c.Sum)
	return LogDir(w) + w.Server.Segment(c.Start) + "/" + name
}

// Segments returns the start of each segment that has chunks, in ascending order.
func Segments(ctx context.Context, target *offsite.Target, w continuous.Window) (starts []continuous.LSN, err error) {
	dirs, err := target.List(ctx, LogDir(w))
	for _, dir := range dirs {
		name := path.Base(dir.Key)
		number, _ := strconv.ParseUint(name[min(8, len(name)):], 16, 64)
		start := continuous.LSN(number>>32<<32 + uint64(uint32(number))*uint64(w.Server.SegmentSize))
		if w.Server.Segment(start) == name {
			starts = append(starts, start)
		}
	}
	return starts, err
}

// Chunks returns the chunks of the segment that begins at start, in order. It ignores other objects.
func Chunks(ctx context.Context, target *offsite.Target, w continuous.Window, start continuous.LSN) (chunks []Chunk, err error) {
	objects, err := target.List(ctx, LogDir(w)+w.Server.Segment(start)+"/")
	for _, object := range objects {
		var c Chunk
		var offset, length, millis int64
		if _, err := fmt.Sscanf(path.Base(object.Key), chunkName, &offset, &length, &millis, &c.Mark.LSN, &c.Sum); err != nil {
			continue
		}
		c.Start, c.End = start+continuous.LSN(offset), start+continuous.LSN(offset+length)
		if millis > 0 {
			c.Mark.Time = time.UnixMilli(millis).UTC()
		}
		if length >= 0 && offset+length <= w.Server.SegmentSize && c.Key(w) == object.Key {
			chunks = append(chunks, c)
		}
	}
	return chunks, err
}
