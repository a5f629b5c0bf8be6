package volumesync

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/tree"
)

// A differ makes one pass over a volume. It writes the operations that turn the copy into what a
// scan has found, and updates the index to match.
type differ struct {
	ctx   context.Context
	index *index
	ops   *recordWriter
	space *spaceGuard
	done  func(bytes int64) // reports progress

	// open opens a file to read. A nil file means that it is gone, and a later pass will notice.
	open func(*entry) (*os.File, error)
	// flushed is set if open returns only files whose pages were written back after the scan. Until
	// then, a write through a memory mapping does not change ctime.
	flushed bool
	helpers int // additional goroutines that read a large file

	entries *listWriter
	hashes  *bufio.Writer
	old     hashCursor
	dirs    []openDir // ancestors of the current name
	chunks  []chunk   // buffers
	live    int64
}

// chunksPerHelper makes a batch large enough to be worth waking the helpers for.
const chunksPerHelper = 7

// A chunk is a range of consecutive blocks, and their hash records.
type chunk struct {
	offset  int64
	data    []byte
	records []byte
	err     error
}

// An openDir is a directory whose contents are being visited.
type openDir struct {
	*entry
	dirty bool // its attributes must be set after its contents
}

// run makes the pass. After an error, the index must be closed without saving it.
func (d *differ) run(scanned *list) (err error) {
	if d.entries, err = newListWriter(d.index.dir); err != nil {
		return err
	}
	d.hashes = bufio.NewWriterSize(d.index.hashes, bufferSize)
	d.old.from = bufio.NewReaderSize(nil, bufferSize)
	d.chunks = make([]chunk, 1+d.helpers*chunksPerHelper)
	if err = compare(d.ctx, d.index.entries, scanned, d.visit); err == nil {
		err = cmp.Or(d.leaveDirs(""), d.hashes.Flush(), d.old.err)
	}
	entries, err := d.entries.finish(err)
	if err == nil {
		d.index.setEntries(entries)
		d.index.live = d.live
	}
	return err
}

func (d *differ) emit(o op) error {
	_, err := d.ops.write(&o)
	return err
}

// emitName emits an operation that changes the entries of the current directory, and so its mtime.
func (d *differ) emitName(kind opKind, e *entry, from string) error {
	d.dirs[len(d.dirs)-1].dirty = true
	return d.emit(op{kind: kind, entry: *e, from: from})
}

// leaveDirs finishes the open directories that do not contain path.
func (d *differ) leaveDirs(path string) error {
	for len(d.dirs) > 0 && !isBelow(path, d.dirs[len(d.dirs)-1].path) {
		dir := d.dirs[len(d.dirs)-1]
		if d.dirs = d.dirs[:len(d.dirs)-1]; dir.dirty {
			if err := d.emit(op{kind: opAttrs, entry: *dir.entry}); err != nil {
				return err
			}
		}
	}
	return nil
}

func (d *differ) visit(m match) error {
	path := cmp.Or(m.now, m.old).path
	err := d.leaveDirs(path)
	switch {
	case err != nil:
		return err
	case len(d.dirs) == 0 && (path != rootPath || m.now == nil):
		return errMalformed
	case m.now == nil:
		return d.emitName(opRemove, m.old, "")
	case m.now.isDir():
		isNew := m.old == nil || !m.old.isDir()
		if isNew && path != rootPath {
			err = d.emitName(opMkdir, m.now, "")
		}
		d.dirs = append(d.dirs, openDir{m.now, isNew || !m.now.sameAttrs(m.old)})
	case m.aliasOf != "":
		// The scan may have seen the file change between its names, so this entry proves nothing.
		m.now.alias, m.now.settled = true, false
		if m.old == nil || m.old.id != m.now.id {
			err = d.emitName(opLink, m.now, m.aliasOf)
		}
	default:
		err = d.visitFile(m)
	}
	d.live += m.now.hashes.length
	return cmp.Or(err, d.entries.add(m.now))
}

// visitFile handles the first name of anything but a directory.
func (d *differ) visitFile(m match) (err error) {
	if m.base == nil {
		err = d.emitName(opCreate, m.now, "")
	} else if m.now.hashes = m.base.hashes; m.moved {
		err = d.emitName(opMove, m.now, m.base.path)
	}
	switch {
	case err != nil:
		return err
	case m.mustRead():
		if err := d.readFile(m); err != nil {
			return fmt.Errorf("%.200s: %w", m.now.path, err)
		}
	case m.base != nil && m.now.sameAttrs(m.base):
		d.done(m.now.onDisk)
		return nil
	}
	return d.emit(op{kind: opAttrs, entry: *m.now})
}

func (d *differ) readFile(m match) error {
	e := m.now
	file, err := d.open(e)
	if err != nil {
		return err
	}
	if e.settled = e.settled && d.flushed && file != nil; file == nil {
		if e.size = 0; m.base != nil { // keep the contents, in case the file was only renamed
			e.size = m.base.size
		}
		return nil
	}
	defer file.Close()
	if m.base != nil {
		if err := d.emit(op{kind: opOpen, entry: *e}); err != nil {
			return err
		}
	}
	d.old.reset(d.index, m.base)
	e.hashes = span{offset: d.index.size}
	if err := d.diffData(file, e.size); err != nil {
		return err
	}
	e.hashes.length = d.index.size - e.hashes.offset
	return d.punchBefore(e.size)
}

// diffData compares the blocks of a file that are not holes.
func (d *differ) diffData(file *os.File, size int64) error {
	for at := int64(0); at < size; {
		// On ext4, XFS and Btrfs, this also waits for a write that began before the scan.
		begin, end, err := tree.NextData(file, at)
		if errors.Is(err, io.EOF) || errors.Is(err, unix.ENXIO) {
			return nil
		} else if err != nil {
			return err
		}
		at = begin &^ (blockSize - 1)
		end = min((max(end, begin+1)+blockSize-1)&^(blockSize-1), size)
		for at < end {
			batch := d.chunks[:0]
			for ; at < end && len(batch) < cap(batch); at += maxWriteSize {
				batch = batch[:len(batch)+1]
				batch[len(batch)-1].reset(at, int(min(end-at, maxWriteSize)))
			}
			at = min(at, end)
			d.readChunks(file, batch)
			for i := range batch {
				if err := d.diffChunk(&batch[i]); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func (c *chunk) reset(offset int64, size int) {
	c.offset, c.data, c.records = offset, slices.Grow(c.data[:0], size)[:size], c.records[:0]
}

func (d *differ) readChunks(file *os.File, batch []chunk) {
	var taken atomic.Int64
	work := func() {
		for i := taken.Add(1); i <= int64(len(batch)); i = taken.Add(1) {
			batch[i-1].read(file, d.index)
		}
	}
	var helpers sync.WaitGroup
	for range min(d.helpers, len(batch)-1) {
		helpers.Go(work)
	}
	work()
	helpers.Wait()
}

func (c *chunk) read(file *os.File, x *index) {
	var n int
	if n, c.err = file.ReadAt(c.data, c.offset); errors.Is(c.err, io.EOF) { // it was truncated after the scan
		clear(c.data[n:])
		c.err = nil
	}
	for at := 0; at < len(c.data); at += blockSize {
		c.records = x.appendHash(c.records, c.offset+int64(at), c.data[at:min(at+blockSize, len(c.data))])
	}
}

// diffChunk stores the hashes of a chunk and sends the blocks that have changed.
func (d *differ) diffChunk(c *chunk) error {
	if err := cmp.Or(context.Cause(d.ctx), c.err, d.punchBefore(c.offset)); err != nil {
		return err
	}
	unsent := 0 // start of the current run of changed blocks
	for at := 0; at < len(c.data); at += blockSize {
		if d.old.offset != c.offset+int64(at) {
			continue
		}
		if bytes.HasPrefix(c.records[at/blockSize*hashRecordSize:], d.old.record[:]) {
			if err := d.emitData(c.offset+int64(unsent), c.data[unsent:at]); err != nil {
				return err
			}
			unsent = min(at+blockSize, len(c.data))
		}
		d.old.next()
	}
	d.index.size += int64(len(c.records))
	d.done(int64(len(c.data)))
	_, err := d.hashes.Write(c.records)
	return cmp.Or(err, d.emitData(c.offset+int64(unsent), c.data[unsent:]), d.space.spend(len(c.data)))
}

func (d *differ) emitData(offset int64, data []byte) error {
	if len(data) == 0 {
		return nil
	}
	if err := d.emit(op{kind: opWrite, span: span{offset, int64(len(data))}}); err != nil {
		return err
	}
	_, err := d.ops.Write(data)
	return err
}

// punchBefore deallocates the copy's blocks before offset that were skipped as holes in the source.
func (d *differ) punchBefore(offset int64) error {
	begin := d.old.offset
	if begin >= offset {
		return nil
	}
	for d.old.offset < offset {
		d.old.next()
	}
	end := (offset + blockSize - 1) &^ (blockSize - 1)
	return d.emit(op{kind: opPunch, span: span{begin, end - begin}})
}
