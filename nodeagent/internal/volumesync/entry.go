package volumesync

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

const (
	rootPath      = "."
	maxPathLength = 32 << 10 // bytes; also limits the depth, and so the open directories of a scan
	maxRecordSize = 16 << 20 // bytes; leaves room for many extended attributes
)

var errMalformed = errors.New("malformed sync data")

// A fileID identifies an inode. Two names in a copy are links to the same inode if, and only if,
// their entries in the index have the same fileID.
type fileID struct {
	inode uint64
	class uint64 // hash of the device and of what cannot change in an inode: type, link target and device number
}

func (a fileID) compare(b fileID) int {
	return cmp.Or(cmp.Compare(a.inode, b.inode), cmp.Compare(a.class, b.class))
}

// An entry describes one name in a tree.
type entry struct {
	path           string // rootPath, or "./a/b"
	mode, uid, gid uint32
	size           int64 // of a regular file
	mtime          timestamp
	device         uint64 // of a device node
	target         string // of a symbolic link
	xattrs         map[string]string

	id      fileID
	ctime   timestamp
	onDisk  int64 // bytes allocated
	settled bool  // any later change to the file changes ctime

	// In an index only:
	alias  bool // an earlier entry has the same id, and the hashes
	hashes span // in the hash file
}

type timestamp struct{ sec, nsec int64 }

func (t timestamp) time() time.Time { return time.Unix(t.sec, t.nsec) }

// A span is a byte range.
type span struct{ offset, length int64 }

func (e *entry) kind() uint32  { return e.mode & unix.S_IFMT }
func (e *entry) isDir() bool   { return e.kind() == unix.S_IFDIR }
func (e *entry) regular() bool { return e.kind() == unix.S_IFREG }

func (e *entry) sameAttrs(other *entry) bool {
	return e.mode == other.mode && e.uid == other.uid && e.gid == other.gid && e.mtime == other.mtime &&
		maps.Equal(e.xattrs, other.xattrs)
}

// unchangedSince reports whether the file is known to be as it was when old was recorded.
func (e *entry) unchangedSince(old *entry) bool {
	return old != nil && old.settled && e.id == old.id && e.ctime == old.ctime && e.mtime == old.mtime && e.size == old.size
}

// comparePaths orders paths as a scan visits them: a directory's contents follow it immediately.
func comparePaths(a, b string) int {
	for i := range min(len(a), len(b)) {
		switch {
		case a[i] == b[i]:
		case a[i] == '/':
			return -1
		case b[i] == '/':
			return 1
		default:
			return cmp.Compare(a[i], b[i])
		}
	}
	return cmp.Compare(len(a), len(b))
}

func isBelow(path, dir string) bool {
	return dir != "" && len(path) > len(dir) && path[len(dir)] == '/' && path[:len(dir)] == dir
}

// checkPath returns an error unless path names something strictly inside a tree.
func checkPath(path string) error {
	rest, ok := strings.CutPrefix(path, rootPath+"/")
	for name := range strings.SplitSeq(rest, "/") {
		if !ok || name == "" || name == "." || name == ".." || len(path) > maxPathLength {
			return fmt.Errorf("%w: path %.200q", errMalformed, path)
		}
	}
	return nil
}

// A coder either encodes or decodes the fields of a record, so that each layout is written once.
// Reflection would take longer than the system calls of a scan.
type coder struct {
	data     []byte
	decoding bool
	failed   bool
}

func codeInt[T ~uint8 | ~uint32 | ~int64 | ~uint64](c *coder, fields ...*T) {
	for _, field := range fields {
		if !c.decoding {
			c.data = binary.AppendUvarint(c.data, uint64(*field))
		} else if value, n := binary.Uvarint(c.data); n > 0 {
			*field, c.data = T(value), c.data[n:]
		} else {
			c.failed = true
		}
	}
}

func (c *coder) bool(field *bool) {
	var value uint8
	if *field {
		value = 1
	}
	codeInt(c, &value)
	*field = value == 1
}

func (c *coder) string(field *string) {
	length := uint64(len(*field))
	switch codeInt(c, &length); {
	case !c.decoding:
		c.data = append(c.data, *field...)
	case length > uint64(len(c.data)):
		c.failed = true
	default:
		*field, c.data = string(c.data[:length]), c.data[length:]
	}
}

func (c *coder) strings(field *map[string]string) {
	count := uint64(len(*field))
	if codeInt(c, &count); count == 0 {
		return
	}
	if !c.decoding {
		for _, key := range slices.Sorted(maps.Keys(*field)) {
			value := (*field)[key]
			c.string(&key)
			c.string(&value)
		}
		return
	}
	for *field = make(map[string]string); count > 0 && !c.failed; count-- {
		var key, value string
		c.string(&key)
		c.string(&value)
		(*field)[key] = value
	}
}

// codeAttrs codes the fields that are applied to a copy.
func (e *entry) codeAttrs(c *coder) {
	c.string(&e.path)
	codeInt(c, &e.mode, &e.uid, &e.gid)
	codeInt(c, &e.size, &e.mtime.sec, &e.mtime.nsec)
	codeInt(c, &e.device)
	c.string(&e.target)
	c.strings(&e.xattrs)
}

func (e *entry) code(c *coder) {
	e.codeAttrs(c)
	codeInt(c, &e.id.inode, &e.id.class)
	codeInt(c, &e.ctime.sec, &e.ctime.nsec, &e.onDisk, &e.hashes.offset, &e.hashes.length)
	c.bool(&e.settled)
	c.bool(&e.alias)
}

type record interface{ code(*coder) }

// A recordWriter writes records, each preceded by its length.
type recordWriter struct {
	io.Writer
	coder coder
}

// write returns the number of bytes written.
func (w *recordWriter) write(r record) (int, error) {
	w.coder.data = append(w.coder.data[:0], 0, 0, 0, 0)
	r.code(&w.coder)
	if len(w.coder.data) > maxRecordSize {
		return 0, errors.New("a file has too many extended attributes")
	}
	binary.LittleEndian.PutUint32(w.coder.data, uint32(len(w.coder.data)-4))
	return w.Write(w.coder.data)
}

// A recordReader reads the output of a recordWriter.
type recordReader struct {
	io.Reader
	buf   []byte
	coder coder
}

// read fills r, which must be a zero value, and returns the number of bytes read. It returns io.EOF
// after the last record.
func (rr *recordReader) read(r record) (int, error) {
	rr.buf = slices.Grow(rr.buf[:0], 4)[:4]
	if _, err := io.ReadFull(rr.Reader, rr.buf); err != nil {
		return 0, err
	}
	size := binary.LittleEndian.Uint32(rr.buf)
	if size > maxRecordSize {
		return 0, errMalformed
	}
	rr.buf = slices.Grow(rr.buf[:0], int(size))[:size]
	if _, err := io.ReadFull(rr.Reader, rr.buf); errors.Is(err, io.EOF) {
		return 0, io.ErrUnexpectedEOF
	} else if err != nil {
		return 0, err
	}
	rr.coder = coder{data: rr.buf, decoding: true}
	if r.code(&rr.coder); rr.coder.failed {
		return 0, errMalformed
	}
	return 4 + len(rr.buf), nil
}
