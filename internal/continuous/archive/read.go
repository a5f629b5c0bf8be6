package archive

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"sync"

	"golang.org/x/sync/semaphore"

	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/internal/offsite"
)

// The limits of the chunks that are fetched ahead. Most chunks are small, so latency would dominate without that.
const (
	readAheadChunks = 16
	readAheadBytes  = 48 << 20
)

// WriteBase writes the base backup, a tar archive of the data directory. On error, the output must be discarded.
func (r *Recovery) WriteBase(ctx context.Context, to io.Writer) error {
	key := BaseKey(r.window, r.Base.ID)
	err := r.target.Get(ctx, key, offsite.GetOptions{Decompress: true, Digest: r.Base.Digest}, to)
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

// WriteLog writes a tar archive of whole segments in the directory pg_wal. They have only zeros after To. On
// error, the output must be discarded.
func (r *Recovery) WriteLog(ctx context.Context, to io.Writer) error {
	archive, server, written := tar.NewWriter(to), r.window.Server, r.start()
	size := continuous.LSN(server.SegmentSize)
	err := r.eachChunk(ctx, func(c Chunk, data []byte) error {
		end := min(c.End, r.To)
		if end <= written {
			return nil
		}
		if written%size == 0 {
			header := tar.Header{Name: "pg_wal/" + server.Segment(written), Mode: 0o600, Size: server.SegmentSize, ModTime: r.Base.End.Time}
			if err := archive.WriteHeader(&header); err != nil {
				return err
			}
		}
		_, err := archive.Write(data[written-c.Start : end-c.Start])
		written = end
		return err
	})
	if err != nil {
		return err
	}
	zeros := make([]byte, 256<<10)
	for rest := int((size - written%size) % size); rest > 0; rest -= len(zeros) {
		if _, err := archive.Write(zeros[:min(rest, len(zeros))]); err != nil {
			return err
		}
	}
	return archive.Close()
}

// eachChunk calls use with the verified bytes of each chunk that the recovery needs, in order.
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

// fetch returns the verified bytes of a chunk.
func (r *Recovery) fetch(ctx context.Context, index int) ([]byte, error) {
	c := r.chunks[index]
	key, length := c.Key(r.window), int(c.End-c.Start)
	data := bytes.NewBuffer(make([]byte, 0, length))
	err := r.target.Get(ctx, key, offsite.GetOptions{Decompress: true}, data)
	if err == nil && (data.Len() != length || Sum(data.Bytes()) != c.Sum) {
		err = offsite.ErrCorrupt
	}
	if damage := describeDamage(key, err); damage != "" {
		return nil, r.damagedLog(index, damage)
	} else if err != nil {
		return nil, fmt.Errorf("read the log: %w", err)
	}
	return data.Bytes(), nil
}
