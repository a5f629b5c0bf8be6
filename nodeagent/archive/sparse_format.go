package archive

import (
	"archive/tar"
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"io"
	"maps"
	"os"
	"path"
	"strconv"
	"strings"
)

// Large sparse files are stored in GNU tar's PAX sparse format 1.0: the entry's content is a map of
// the file's data ranges, padded to a tar block, followed by those ranges.
//
// Package archive/tar drops the format's PAX records when it writes, and expands the holes when it
// reads. The records therefore pass through it under another prefix of the same length.
const (
	gnuSparse    = "GNU.sparse."
	hiddenSparse = "GNU_sparse."
	tarBlock     = 512
)

const (
	maxDenseHoles      = 256 << 20    // bytes per archive
	blockSize          = 4096         // unit of holes and of the blockHasher
	maxPAXSize         = 1 << 20      // as in archive/tar
	sparseDigestPrefix = "sparse-%d-" // with hasher.sparseFrom
)

// skipsHoles reports whether the next entry, a file with the given holes, is added by addSparse.
func (p *packer) skipsHoles(holes []hole) bool {
	entry := p.sum.sum.Entries + 1
	if p.sum.sparseFrom == 0 && !p.fixedForm {
		for _, h := range holes {
			p.holeBytes += h.to - h.from
		}
		if p.holeBytes > maxDenseHoles {
			p.sum.sparseFrom = entry
		}
	}
	return p.sum.sparseFrom > 0 && entry >= p.sum.sparseFrom
}

// extent is a range of a file that holds data.
type extent struct{ offset, length int64 }

// extentsOf returns the data ranges of a file. The last one ends at the end of the file even if
// that makes it empty, because GNU tar takes the file's size from it.
func extentsOf(holes []hole, size int64) []extent {
	var extents []extent
	at := int64(0)
	for _, h := range holes {
		if h.from > at {
			extents = append(extents, extent{at, h.from - at})
		}
		at = h.to
	}
	return append(extents, extent{at, size - at})
}

// addSparse adds a file without reading, hashing or storing its holes.
func (p *packer) addSparse(in *progressReader, header *tar.Header, holes []hole) error {
	p.sum.add(header)
	extents, blocks := extentsOf(holes, header.Size), &blockHasher{hash: p.sum.hash}
	content := io.Discard
	var err error
	switch {
	case p.to == nil:
	case len(holes) == 0:
		content, err = p.to, p.to.WriteHeader(header)
	default:
		content, err = p.out, p.writeSparseHeader(*header, extents)
	}
	if err != nil {
		return err
	}
	stored := int64(0)
	for _, e := range extents {
		if blocks.offset, err = in.file.Seek(e.offset, io.SeekStart); err != nil {
			return err
		}
		if err := copyExactly(io.MultiWriter(blocks, content), in, e.length, p.buf); err != nil {
			return err
		}
		stored += e.length
	}
	blocks.end()
	if len(holes) > 0 {
		_, err = content.Write(make([]byte, padding(stored)))
	}
	return err
}

// writeSparseHeader writes the header and the map of a sparse entry, bypassing p.to.
func (p *packer) writeSparseHeader(header tar.Header, extents []extent) error {
	index, stored := fmt.Appendf(nil, "%d\n", len(extents)), int64(0)
	for _, e := range extents {
		index, stored = fmt.Appendf(index, "%d\n%d\n", e.offset, e.length), stored+e.length
	}
	index = append(index, make([]byte, padding(int64(len(index))))...)
	maps.Copy(header.PAXRecords, map[string]string{
		hiddenSparse + "major": "1", hiddenSparse + "minor": "0",
		hiddenSparse + "name": header.Name, hiddenSparse + "realsize": strconv.FormatInt(header.Size, 10),
		// Older builds reject this value at once. They would otherwise fill their disk with zeros.
		recordHoles: "needs gitswarm cluster upgrade",
	})
	header.Name = path.Join(path.Dir(header.Name), "GNUSparseFile.0", path.Base(header.Name))
	header.Size = int64(len(index)) + stored

	var encoded bytes.Buffer
	if err := errors.Join(p.to.Flush(), tar.NewWriter(&encoded).WriteHeader(&header)); err != nil {
		return err
	}
	size, err := paxSize(encoded.Bytes())
	if err != nil {
		return err
	}
	renameRecords(encoded.Bytes()[tarBlock:][:size], hiddenSparse, gnuSparse)
	_, err = p.out.Write(append(encoded.Bytes(), index...))
	return err
}

func padding(size int64) int64 { return -size & (tarBlock - 1) }

// paxSize returns the length of the PAX records that follow a header block.
func paxSize(block []byte) (int64, error) {
	const sizeField, sizeLength, typeField = 124, 12, 156
	if block[typeField] != tar.TypeXHeader {
		return 0, nil
	}
	size, err := strconv.ParseUint(strings.Trim(string(block[sizeField:][:sizeLength]), " \x00"), 8, 32)
	if err != nil || size > maxPAXSize {
		return 0, tar.ErrHeader
	}
	return int64(size), nil
}

// renameRecords replaces a key prefix in PAX records, which have the form "LENGTH KEY=VALUE\n".
func renameRecords(records []byte, from, to string) {
	for len(records) > 0 {
		digits, rest, _ := bytes.Cut(records, []byte(" "))
		length, err := strconv.Atoi(string(digits))
		if err != nil || length <= len(digits) || length > len(records) {
			return // tar.Reader reports it
		}
		if bytes.HasPrefix(rest, []byte(from)) {
			copy(rest, to)
		}
		records = records[length:]
	}
}

// blockHasher hashes the blocks of a file that are not all zeros, with their offsets. The result is
// the same whether zeros are holes or data. Every write must start at a multiple of blockSize.
type blockHasher struct {
	hash   hash.Hash
	offset int64
}

var zeroBlock [blockSize]byte

// Write implements io.Writer.
func (b *blockHasher) Write(p []byte) (int, error) {
	var offset [8]byte
	for rest := p; len(rest) > 0; {
		block := rest[:min(len(rest), blockSize)]
		if !bytes.Equal(block, zeroBlock[:len(block)]) {
			b.hash.Write(binary.BigEndian.AppendUint64(offset[:0], uint64(b.offset)))
			b.hash.Write(block)
		}
		rest, b.offset = rest[len(block):], b.offset+int64(len(block))
	}
	return len(p), nil
}

// end separates the file's blocks from the next entry with an offset that cannot occur.
func (b *blockHasher) end() { b.hash.Write(bytes.Repeat([]byte{0xff}, 8)) }

// entryReader reads a tar stream. Unlike tar.Reader, it returns sparse entries as they are stored.
type entryReader struct {
	in      io.Reader
	content io.Reader // of the current entry
	padding int64     // follows content
}

// next advances to the next entry. It returns io.EOF at the end of the archive.
func (r *entryReader) next() (*tar.Header, error) {
	head := make([]byte, tarBlock)
	if r.content != nil {
		if _, err := io.Copy(io.Discard, r.content); err != nil {
			return nil, err
		}
		if err := copyExactly(io.Discard, r.in, r.padding, head); err != nil {
			return nil, err
		}
	}
	if _, err := io.ReadFull(r.in, head); err != nil {
		return nil, err
	}
	size, err := paxSize(head)
	if err != nil {
		return nil, err
	}
	records, err := io.ReadAll(io.LimitReader(r.in, size)) // tar.Reader reports a truncation
	if err != nil {
		return nil, err
	}
	renameRecords(records, gnuSparse, hiddenSparse)

	entry := tar.NewReader(io.MultiReader(bytes.NewReader(head), bytes.NewReader(records), r.in))
	header, err := entry.Next()
	if err != nil {
		return nil, err
	}
	r.content, r.padding = entry, padding(header.Size)
	if isSparse(header) {
		header.Name = header.PAXRecords[hiddenSparse+"name"]
	}
	return header, nil
}

func isSparse(header *tar.Header) bool { return header.PAXRecords[hiddenSparse+"major"] == "1" }

var errSparseMap = errors.New("invalid map of a sparse file")

// unpackSparse writes the content of a sparse entry to an empty file.
func unpackSparse(file *os.File, header *tar.Header, content io.Reader, buf []byte) error {
	size, err := strconv.ParseInt(header.PAXRecords[hiddenSparse+"realsize"], 10, 64)
	if err != nil {
		return errSparseMap
	}
	in := bufio.NewReader(content)
	extents, err := readExtents(in, size)
	if err != nil {
		return err
	}
	for _, e := range extents {
		if err := copyExactly(io.NewOffsetWriter(file, e.offset), in, e.length, buf); err != nil {
			return err
		}
	}
	return file.Truncate(size)
}

// readExtents reads the map of a sparse entry and its padding.
func readExtents(in *bufio.Reader, size int64) ([]extent, error) {
	var extents []extent
	read, valid := int64(0), true
	number := func() int64 {
		line, _ := in.ReadSlice('\n') // after an error, the line has no newline
		digits, complete := bytes.CutSuffix(line, []byte("\n"))
		n, err := strconv.ParseUint(string(digits), 10, 63)
		read, valid = read+int64(len(line)), valid && complete && err == nil
		return int64(n)
	}
	for count, end := number(), int64(0); valid && count > 0; count-- {
		e := extent{number(), number()}
		valid = valid && e.offset >= end && e.length <= size-e.offset
		extents, end = append(extents, e), e.offset+e.length
	}
	if !valid {
		return nil, errSparseMap
	}
	if _, err := in.Discard(int(padding(read))); err != nil {
		return nil, errSparseMap
	}
	return extents, nil
}
