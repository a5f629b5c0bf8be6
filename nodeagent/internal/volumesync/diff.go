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

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/fsutil/tree"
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

	entries *listWriter
	hashes  *bufio.Writer
	old     hashCursor
	dirs    []openDir // ancestors of the current name
	buf     []byte
	records []byte
	live    int64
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
	d.buf = make([]byte, maxWriteSize)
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
			chunk := d.buf[:min(end-at, maxWriteSize)]
			n, err := file.ReadAt(chunk, at)
			if err != nil && !errors.Is(err, io.EOF) {
				return err
			}
			clear(chunk[n:]) // the file was truncated after the scan
			if err := d.diffChunk(at, chunk); err != nil {
				return err
			}
			at += int64(len(chunk))
		}
	}
	return nil
}

// diffChunk records the hashes of consecutive blocks and sends the blocks that have changed.
func (d *differ) diffChunk(offset int64, chunk []byte) error {
	if d.ctx.Err() != nil {
		return context.Cause(d.ctx)
	}
	if err := d.punchBefore(offset); err != nil {
		return err
	}
	d.records = d.records[:0]
	unsent := 0 // start of the current run of changed blocks
	for at := 0; at < len(chunk); at += blockSize {
		end := min(at+blockSize, len(chunk))
		d.records = d.index.appendHash(d.records, offset+int64(at), chunk[at:end])
		if d.old.offset != offset+int64(at) {
			continue
		}
		if bytes.HasSuffix(d.records, d.old.record[:]) {
			if err := d.emitData(offset+int64(unsent), chunk[unsent:at]); err != nil {
				return err
			}
			unsent = end
		}
		d.old.next()
	}
	d.index.size += int64(len(d.records))
	d.done(int64(len(chunk)))
	_, err := d.hashes.Write(d.records)
	return cmp.Or(err, d.emitData(offset+int64(unsent), chunk[unsent:]), d.space.spend(len(chunk)))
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
