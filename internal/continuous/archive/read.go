package archive

import (
	"archive/tar"
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"sync"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/sync/semaphore"

	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/internal/offsite"
)

// The limits of the chunks that are fetched ahead. Most chunks are small, so latency would dominate without that.
const (
	readAheadChunks = 16
	readAheadBytes  = 48 << 20
)

// maxWindow limits the memory that a chunk can make the zstd decoder allocate.
const maxWindow = 64 << 20

// WriteBase writes the base backup, a zstd-compressed tar archive of the data directory. On error, the output must
// be discarded.
func (r *Recovery) WriteBase(ctx context.Context, to io.Writer) error {
	key := BaseKey(r.window, r.Base.ID)
	err := r.target.Get(ctx, key, offsite.GetOptions{Decompress: true, KeepCompressed: true, Digest: r.Base.Digest}, to)
	if damage := describeDamage(key, err); damage != "" {
		e := r.damaged(damage)
		e.Base = true
		return e
	}
	return err
}

// describeDamage returns "" unless an error is the fault of the object.
func describeDamage(key string, err error) string {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return key + " is missing"
	case errors.Is(err, offsite.ErrCorrupt):
		return key + " is corrupt"
	}
	return ""
}

// WriteLog writes a zstd-compressed tar archive of whole segments in the directory pg_wal. They have only zeros after
// To. On error, the output must be discarded.
//
// A series of zstd streams is itself one, so most chunks are passed on as they are stored.
func (r *Recovery) WriteLog(ctx context.Context, to io.Writer) error {
	const tarTrailer = 1024 // bytes of zeros
	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1))
	if err != nil {
		return err
	}
	compress := func(content io.Reader) error {
		encoder.Reset(to)
		_, err := io.Copy(encoder, content)
		return cmp.Or(err, encoder.Close())
	}
	written, size := r.start(), continuous.LSN(r.window.Server.SegmentSize)
	err = r.eachChunk(ctx, func(c Chunk, compressed []byte) error {
		from, end := written, min(c.End, r.To)
		if end <= from {
			return nil
		}
		if written = end; from%size == 0 {
			header, err := r.tarHeader(from)
			if err := cmp.Or(err, compress(header)); err != nil {
				return err
			}
		}
		if from == c.Start && end == c.End {
			_, err := to.Write(compressed)
			return err
		}
		data, err := decompress(compressed)
		if err != nil {
			return err
		}
		return compress(bytes.NewReader(data[from-c.Start : end-c.Start]))
	})
	if err != nil {
		return err
	}
	return compress(io.LimitReader(zeros{}, int64((size-written%size)%size)+tarTrailer))
}

// tarHeader returns what precedes a segment in a tar archive. Its size is a multiple of tar's, so no padding follows.
func (r *Recovery) tarHeader(start continuous.LSN) (*bytes.Buffer, error) {
	server, header := r.window.Server, new(bytes.Buffer)
	return header, tar.NewWriter(header).WriteHeader(&tar.Header{
		Name: "pg_wal/" + server.Segment(start), Mode: 0o600, Size: server.SegmentSize, ModTime: r.Base.End.Time,
	})
}

// zeros is an endless io.Reader of zero bytes.
type zeros struct{}

// Read implements io.Reader.
func (zeros) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}

// decompress returns the bytes of a chunk that fetch has verified.
func decompress(compressed []byte) ([]byte, error) {
	decoder, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1))
	if err != nil {
		return nil, err
	}
	defer decoder.Close()
	return decoder.DecodeAll(compressed, nil)
}

// eachChunk calls use with the verified zstd stream of each chunk that the recovery needs, in order.
func (r *Recovery) eachChunk(ctx context.Context, use func(Chunk, []byte) error) error {
	type download struct {
		index int
		data  []byte
		err   error
		done  chan struct{}
	}
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	memory, queue := semaphore.NewWeighted(readAheadBytes), make(chan *download, readAheadChunks)
	weight := func(c Chunk) int64 { return min(int64(c.End-c.Start), readAheadBytes) }
	running.Go(func() {
		defer close(queue)
		covered := r.start()
		for i, c := range r.chunks {
			if c.End <= covered || covered >= r.To {
				continue
			}
			if covered = c.End; memory.Acquire(ctx, weight(c)) != nil {
				return
			}
			d := &download{index: i, done: make(chan struct{})}
			select {
			case queue <- d:
			case <-ctx.Done():
				return
			}
			running.Go(func() {
				defer close(d.done)
				d.data, d.err = r.fetch(ctx, i)
			})
		}
	})
	for d := range queue {
		if <-d.done; d.err != nil {
			return d.err
		}
		if err := use(r.chunks[d.index], d.data); err != nil {
			return err
		}
		memory.Release(weight(r.chunks[d.index]))
	}
	return ctx.Err()
}

// fetch returns the verified zstd stream of a chunk.
func (r *Recovery) fetch(ctx context.Context, index int) ([]byte, error) {
	c := r.chunks[index]
	key := c.Key(r.window)
	var compressed bytes.Buffer
	err := r.target.Get(ctx, key, offsite.GetOptions{}, &compressed)
	if err == nil && !c.matches(compressed.Bytes()) {
		err = offsite.ErrCorrupt
	}
	if damage := describeDamage(key, err); damage != "" {
		return nil, r.damagedLog(index, damage)
	} else if err != nil {
		return nil, fmt.Errorf("read the log: %w", err)
	}
	return compressed.Bytes(), nil
}

// matches reports whether a zstd stream has the chunk's length and checksum.
func (c Chunk) matches(compressed []byte) bool {
	decoder, err := zstd.NewReader(bytes.NewReader(compressed), zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow))
	if err != nil {
		return false
	}
	defer decoder.Close()
	hash, want := sha256.New(), int64(c.End-c.Start)
	length, err := io.Copy(hash, io.LimitReader(decoder, want+1))
	return err == nil && length == want && sumText(hash.Sum(nil)) == c.Sum
}
