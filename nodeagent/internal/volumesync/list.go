package volumesync

import (
	"bufio"
	"cmp"
	"errors"
	"io"
	"math"
	"os"
	"slices"
)

const bufferSize = 64 << 10

// A list is a file of entries in the order of comparePaths. A nil list is empty.
type list struct {
	file   *os.File
	inodes []inodeRef // of all entries except directories, sorted; nil until needed
	onDisk int64      // bytes allocated to the files; set by a listWriter
}

// inodeRef is all that is kept in memory for a file.
type inodeRef struct {
	id     fileID
	offset int64
}

// discard deletes a list.
func (l *list) discard() {
	if l != nil {
		l.file.Close()
		_ = os.Remove(l.file.Name()) // or else it goes with its directory
	}
}

// first returns the offset of the first entry with the given ID.
func (l *list) first(id fileID) (offset int64, found bool, err error) {
	if l == nil {
		return 0, false, nil
	}
	if l.inodes == nil {
		if err := l.loadInodes(); err != nil {
			return 0, false, err
		}
	}
	at, found := slices.BinarySearchFunc(l.inodes, id, func(ref inodeRef, id fileID) int { return ref.id.compare(id) })
	if !found {
		return 0, false, nil
	}
	return l.inodes[at].offset, true, nil
}

func (l *list) loadInodes() error {
	inodes := []inodeRef{}
	c := l.cursor()
	for ; c.entry != nil; c.next() {
		if !c.entry.isDir() {
			inodes = append(inodes, inodeRef{c.entry.id, c.offset})
		}
	}
	if c.err == nil {
		l.setInodes(inodes)
	}
	return c.err
}

func (l *list) setInodes(inodes []inodeRef) {
	slices.SortFunc(inodes, func(a, b inodeRef) int { return cmp.Or(a.id.compare(b.id), cmp.Compare(a.offset, b.offset)) })
	l.inodes = inodes
}

// at returns the entry at an offset.
func (l *list) at(offset int64) (*entry, error) {
	e := new(entry)
	_, err := (&recordReader{Reader: io.NewSectionReader(l.file, offset, maxRecordSize)}).read(e)
	return e, err
}

// A cursor reads a list in order.
type cursor struct {
	entry  *entry // nil at the end or after an error
	offset int64  // of entry
	err    error

	records recordReader
	end     int64
}

func (l *list) cursor() *cursor {
	c := new(cursor)
	if l != nil {
		c.records.Reader = bufio.NewReaderSize(io.NewSectionReader(l.file, 0, math.MaxInt64), bufferSize)
		c.next()
	}
	return c
}

func (c *cursor) next() {
	c.entry, c.offset = new(entry), c.end
	n, err := c.records.read(c.entry)
	if c.end += int64(n); err != nil {
		c.entry = nil
	}
	if !errors.Is(err, io.EOF) {
		c.err = err
	}
}

// A listWriter creates a list.
type listWriter struct {
	list    *list
	buf     *bufio.Writer
	records recordWriter
	size    int64
}

func newListWriter(dir string) (*listWriter, error) {
	file, err := os.CreateTemp(dir, "list-")
	if err != nil {
		return nil, err
	}
	buf := bufio.NewWriterSize(file, bufferSize)
	return &listWriter{list: &list{file: file}, buf: buf, records: recordWriter{Writer: buf}}, nil
}

func (w *listWriter) add(e *entry) error {
	n, err := w.records.write(e)
	w.size += int64(n)
	if !e.alias {
		w.list.onDisk += e.onDisk
	}
	return err
}

// finish returns the list, or discards it if err is not nil.
func (w *listWriter) finish(err error) (*list, error) {
	if err == nil {
		err = w.buf.Flush()
	}
	if err != nil {
		w.list.discard()
		return nil, err
	}
	return w.list, nil
}
