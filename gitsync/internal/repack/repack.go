// Package repack copies objects from git packfiles into a new one. It copies them as they are stored, so it
// needs neither memory nor time to decompress them. The format is described in gitformat-pack(5).
package repack

import (
	"bufio"
	"cmp"
	"context"
	"crypto/sha1" //nolint:gosec // git's format
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/format/idxfile"
)

// A Set holds object IDs.
type Set map[plumbing.Hash]bool

// A Pack is a packfile whose deltas all have their bases in it.
type Pack struct {
	data    io.ReaderAt
	index   idxfile.Index
	entries []entry // by offset
}

type entry struct {
	id         plumbing.Hash
	start, end int64
}

const (
	checksumSize = int64(len(plumbing.ZeroHash))
	maxHeader    = 10 + checksumSize // an entry's type and size, and its base
	typeMask     = 0x70
	more         = 0x80 // set in each byte of a number but the last
)

// Open lists the objects of a packfile of the given size.
func Open(data io.ReaderAt, size int64, index idxfile.Index) (*Pack, error) {
	all, err := index.Entries()
	if err != nil {
		return nil, err
	}
	defer all.Close()
	p := &Pack{data: data, index: index}
	for {
		e, err := all.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, err
		}
		p.entries = append(p.entries, entry{id: e.Hash, start: int64(e.Offset)})
	}
	slices.SortFunc(p.entries, func(a, b entry) int { return cmp.Compare(a.start, b.start) })
	end := size - checksumSize
	for i := len(p.entries) - 1; i >= 0; i-- {
		p.entries[i].end, end = end, p.entries[i].start
	}
	return p, nil
}

// A Selection is the part of a pack that is copied.
type Selection struct {
	pack    *Pack
	entries []entry
}

// Size returns how many bytes the selected objects occupy.
func (s Selection) Size() (size int64) {
	for _, e := range s.entries {
		size += e.end - e.start
	}
	return size
}

// RemoveFrom deletes the selected objects from a set.
func (s Selection) RemoveFrom(set Set) {
	for _, e := range s.entries {
		delete(set, e.id)
	}
}

// Select returns the wanted objects of the pack, with the bases of those that are deltas. It leaves out what is
// in selected, and adds its result to that.
func (p *Pack) Select(wanted, selected Set) (Selection, error) {
	s := Selection{pack: p}
	for _, e := range p.entries {
		for needed := wanted[e.id]; needed && !selected[e.id]; {
			selected[e.id], s.entries = true, append(s.entries, e)
			h, err := p.header(e)
			if err != nil {
				return s, fmt.Errorf("object %s: %w", e.id, err)
			}
			if needed = h.base != nil; needed {
				e = *h.base
			}
		}
	}
	slices.SortFunc(s.entries, func(a, b entry) int { return cmp.Compare(a.start, b.start) })
	return s, nil
}

// A header is what precedes an entry's compressed data.
type header struct {
	typeAndSize []byte
	base        *entry // nil unless the object is a delta
	length      int64
}

var errMalformed = errors.New("malformed pack entry")

func (p *Pack) header(e entry) (header, error) {
	raw := make([]byte, min(maxHeader, e.end-e.start))
	if _, err := p.data.ReadAt(raw, e.start); err != nil {
		return header{}, err
	}
	n := numberLength(raw)
	if n == 0 {
		return header{}, errMalformed
	}
	h, rest, baseAt := header{typeAndSize: raw[:n:n], length: int64(n)}, raw[n:], int64(-1)
	switch plumbing.ObjectType(raw[0] & typeMask >> 4) {
	case plumbing.OFSDeltaObject:
		distance := int64(-1)
		for _, b := range rest[:numberLength(rest)] {
			distance = (distance+1)<<7 | int64(b&^more)
			h.length++
		}
		baseAt = e.start - distance
	case plumbing.REFDeltaObject:
		if offset, err := p.index.FindOffset(baseID(rest)); err == nil {
			baseAt, h.length = offset, h.length+checksumSize
		}
	default:
		return h, nil
	}
	at, found := slices.BinarySearchFunc(p.entries, baseAt, func(e entry, start int64) int { return cmp.Compare(e.start, start) })
	if !found {
		return header{}, errMalformed
	}
	h.base = &p.entries[at]
	return h, nil
}

// numberLength returns the length of the variable-length number that data begins with, or 0.
func numberLength(data []byte) int {
	return slices.IndexFunc(data, func(b byte) bool { return b&more == 0 }) + 1
}

func baseID(data []byte) (id plumbing.Hash) {
	copy(id[:], data)
	return id
}

// encoded returns the header with a delta's base named by its ID, which stays valid at another offset.
func (h header) encoded() []byte {
	if h.base == nil {
		return h.typeAndSize
	}
	encoded := append(h.typeAndSize, h.base.id[:]...)
	encoded[0] = encoded[0]&^typeMask | byte(plumbing.REFDeltaObject)<<4
	return encoded
}

// Write writes a packfile with selections that were made with one set of selected objects, and returns its index.
func Write(ctx context.Context, to io.Writer, selections []Selection) (*idxfile.MemoryIndex, error) {
	count := 0
	for _, s := range selections {
		count += len(s.entries)
	}
	sum, crc := sha1.New(), crc32.NewIEEE() //nolint:gosec // git's format
	out := bufio.NewWriterSize(io.MultiWriter(to, sum), 64<<10)
	start := binary.BigEndian.AppendUint32([]byte("PACK\x00\x00\x00\x02"), uint32(count))
	_, _ = out.Write(start) // Flush reports every error

	var index idxfile.Writer
	offset, both, buffer := int64(len(start)), io.MultiWriter(out, crc), make([]byte, 64<<10)
	for _, s := range selections {
		for _, e := range s.entries {
			h, err := s.pack.header(e)
			if err = cmp.Or(err, ctx.Err()); err != nil {
				return nil, err
			}
			crc.Reset()
			written, _ := both.Write(h.encoded())
			copied, err := io.CopyBuffer(both, io.NewSectionReader(s.pack.data, e.start+h.length, e.end-e.start-h.length), buffer)
			if err != nil {
				return nil, fmt.Errorf("copy object %s: %w", e.id, err)
			}
			index.Add(e.id, uint64(offset), crc.Sum32())
			offset += int64(written) + copied
		}
	}
	if err := out.Flush(); err != nil {
		return nil, err
	}
	checksum := plumbing.Hash(sum.Sum(nil))
	if _, err := to.Write(checksum[:]); err != nil {
		return nil, err
	}
	if err := index.OnFooter(checksum); err != nil {
		return nil, err
	}
	return index.Index()
}
