package logstore

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/gitswarm/gitswarm/nodeagent/runtime/tasklog"
	"github.com/gitswarm/gitswarm/swarm"
)

// A segment file is a Zstandard stream that decompresses to the shim's file. What the store adds is
// in skippable frames (RFC 8878, section 3.1.2):
//
//	skippable: header as JSON
//	skippable: blockHeader, frame: the records of a block
//	skippable: blockHeader, frame: ...
const (
	segmentSuffix  = ".zst"
	partialSuffix  = ".partial" // of a segment that is being written
	skippableMagic = 0x184D2A50
	maxHeaderBytes = 64 << 10

	// A block ends at the first line break after blockBytes, so that it can be searched on its own.
	// Only a line of more than maxBlockBytes, or the end of a file, splits a line.
	blockBytes    = 256 << 10
	maxBlockBytes = 2 << 20
	recordBuffer  = 64 << 10 // more than the longest record
)

var errDamaged = errors.New("file is damaged")

// header describes a segment.
type header struct {
	Origin
	Number int       `json:"number,omitempty"` // of the shim's file
	First  time.Time `json:"first"`
	Last   time.Time `json:"last"`

	// Removed marks a tombstone: a segment without blocks that stands for the service's removed ones.
	Removed swarm.LogGapReason `json:"removed,omitempty"`
}

// segment is one file of a container's log. It is immutable once it is shared.
type segment struct {
	header
	path string
	size int64    // of the file at path
	live *os.File // in a query: the shim's file, if it is not archived
}

// blockHeader describes a block. It is stored in little-endian order.
type blockHeader struct {
	First, Last int64  // Unix nanoseconds
	Size        uint32 // as stored
	HasParts    bool   // some line spans several records
}

type block struct {
	blockHeader
	offset int64
}

// The codecs are pooled so that an idle daemon does not keep their buffers.
var (
	encoders = sync.Pool{New: func() any {
		encoder, _ := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(2*blockBytes)) // the options are valid
		return encoder
	}}
	decoders = sync.Pool{New: func() any {
		decoder, _ := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(2*maxBlockBytes)) // likewise
		return decoder
	}}
)

// write stores the segment with the records of a shim's file, which is nil for a tombstone.
func (seg *segment) write(records *os.File) error {
	if err := os.MkdirAll(filepath.Dir(seg.path), 0o700); err != nil {
		return err
	}
	f, err := os.OpenFile(seg.path+partialSuffix, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	err = seg.encode(f, records)
	seg.size, _ = f.Seek(0, io.SeekCurrent) // cannot fail on a regular file
	if err = errors.Join(err, f.Sync(), f.Close()); err == nil {
		err = os.Rename(f.Name(), seg.path)
	}
	if err != nil {
		os.Remove(f.Name())
	}
	return err
}

func (seg *segment) encode(w io.Writer, records *os.File) error {
	head, err := json.Marshal(seg.header)
	if err != nil {
		return err
	}
	if _, err := w.Write(appendSkippable(nil, head)); err != nil || records == nil {
		return err
	}
	encoder, _ := encoders.Get().(*zstd.Encoder)
	defer encoders.Put(encoder)
	var frame, out []byte
	return splitBlocks(records, func(b block, data []byte) error {
		frame = encoder.EncodeAll(data, frame[:0])
		b.Size = uint32(len(frame))
		head, _ = binary.Append(head[:0], binary.LittleEndian, b.blockHeader) // it has a fixed size
		out = append(appendSkippable(out[:0], head), frame...)
		_, err := w.Write(out)
		return err
	})
}

func appendSkippable(buf, content []byte) []byte {
	buf = binary.LittleEndian.AppendUint32(buf, skippableMagic)
	buf = binary.LittleEndian.AppendUint32(buf, uint32(len(content)))
	return append(buf, content...)
}

// readSkippable returns the content of the skippable frame at offset, and the offset after it. It
// returns io.EOF if the file ends at offset.
func readSkippable(f *os.File, offset int64) (content []byte, next int64, err error) {
	var head [8]byte
	n, err := f.ReadAt(head[:], offset)
	if n == 0 {
		return nil, 0, err
	}
	size := binary.LittleEndian.Uint32(head[4:])
	if err != nil || binary.LittleEndian.Uint32(head[:]) != skippableMagic || size > maxHeaderBytes {
		return nil, 0, errDamaged
	}
	content = make([]byte, size)
	if _, err := f.ReadAt(content, offset+8); err != nil {
		return nil, 0, errDamaged
	}
	return content, offset + 8 + int64(size), nil
}

// readSegment reads the header of a segment file.
func readSegment(path string) (*segment, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	seg := &segment{path: path}
	head, _, err := readSkippable(f, 0)
	if errors.Is(err, io.EOF) || err == nil && json.Unmarshal(head, &seg.header) != nil {
		err = errDamaged
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	seg.size, err = f.Seek(0, io.SeekEnd)
	return seg, err
}

// splitBlocks calls visit for each block of a shim's file. The data is valid until visit returns. A
// record that is still being written is left out.
func splitBlocks(f *os.File, visit func(block, []byte) error) error {
	in := bufio.NewReaderSize(io.NewSectionReader(f, 0, math.MaxInt64), recordBuffer)
	var (
		b                      block
		data                   []byte
		openStdout, openStderr bool // the stream is in the middle of a line
	)
	for {
		record, err := in.ReadSlice('\n')
		ended := errors.Is(err, io.EOF)
		if err != nil && !ended && !errors.Is(err, bufio.ErrBufferFull) {
			return err
		}
		if !ended {
			data = append(data, record...)
			if line, ok := tasklog.Parse(record[:len(record)-1]); ok {
				b.add(line)
				if line.Stderr {
					openStderr = line.Part
				} else {
					openStdout = line.Part
				}
			}
		}
		if !ended && len(data) < maxBlockBytes && (len(data) < blockBytes || openStdout || openStderr) {
			continue
		}
		if b.Size = uint32(len(data)); b.First != 0 {
			if err := visit(b, data); err != nil {
				return err
			}
		}
		if ended {
			return nil
		}
		b, data = block{offset: b.offset + int64(len(data))}, data[:0]
	}
}

func (b *block) add(line tasklog.Line) {
	b.cover(line.At.UnixNano(), line.At.UnixNano())
	b.HasParts = b.HasParts || line.Part
}

// cover extends the block's time range. The shims of earlier releases can write times that go back.
func (b *block) cover(first, last int64) {
	b.First, b.Last = min(cmp.Or(b.First, first), first), max(b.Last, last)
}

// timeRange returns the earliest and the latest time in a shim's file. They are zero if it
// has none.
func timeRange(f *os.File) (first, last time.Time) {
	info, err := f.Stat()
	if err != nil {
		return first, last
	}
	scan := func(offset int64) (b block) {
		data := make([]byte, min(info.Size(), recordBuffer))
		n, _ := f.ReadAt(data, offset) // what cannot be read has no records
		for record := range bytes.Lines(data[:n]) {
			if offset > 0 { // the first one may be cut off
				offset = 0
			} else if line, ok := tasklog.Parse(bytes.TrimSuffix(record, newline)); ok {
				b.add(line)
			}
		}
		return b
	}
	head, tail := scan(0), scan(max(info.Size()-recordBuffer, 0))
	whole := block{blockHeader: blockHeader{First: head.First, Last: tail.Last}}
	// A power loss can leave zeros at either end, and the clock may have been set back.
	if head.First == 0 || tail.Last == 0 || tail.First < head.First || tail.Last < head.Last {
		_ = splitBlocks(f, func(b block, _ []byte) error {
			whole.cover(b.First, b.Last)
			return nil
		})
	}
	if whole.First == 0 {
		return first, last
	}
	return time.Unix(0, whole.First).UTC(), time.Unix(0, whole.Last).UTC()
}

var newline = []byte{'\n'}

// segmentReader reads the blocks of one segment at a time, and reuses its buffers.
type segmentReader struct {
	file         *os.File
	compressed   bool
	stored, data []byte
}

// open switches to a segment and lists its blocks. With an error, it returns those before the damage.
func (r *segmentReader) open(seg *segment) (blocks []block, err error) {
	r.close()
	if seg.live != nil {
		r.file = seg.live
		err = splitBlocks(r.file, func(b block, _ []byte) error {
			blocks = append(blocks, b)
			return nil
		})
		return blocks, err
	}
	if r.file, err = os.Open(seg.path); err != nil {
		return nil, err
	}
	r.compressed = true
	_, offset, err := readSkippable(r.file, 0)
	for err == nil {
		var head []byte
		var b block
		if head, b.offset, err = readSkippable(r.file, offset); err != nil {
			break
		}
		if _, err := binary.Decode(head, binary.LittleEndian, &b.blockHeader); err != nil || b.Size > 2*maxBlockBytes {
			return blocks, errDamaged
		}
		blocks, offset = append(blocks, b), b.offset+int64(b.Size)
	}
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return blocks, err
}

// read returns the records of a block. They are valid until the next call.
func (r *segmentReader) read(b block) (data []byte, err error) {
	r.stored = slices.Grow(r.stored[:0], int(b.Size))[:b.Size]
	if _, err := r.file.ReadAt(r.stored, b.offset); err != nil || !r.compressed {
		return r.stored, err
	}
	decoder, _ := decoders.Get().(*zstd.Decoder)
	defer decoders.Put(decoder)
	r.data, err = decoder.DecodeAll(r.stored, slices.Grow(r.data[:0], min(8*len(r.stored), blockBytes)))
	return r.data, err
}

func (r *segmentReader) close() {
	if r.compressed {
		r.file.Close()
	}
	r.file, r.compressed = nil, false
}
