// Package pack names the objects of the packs that git servers send, and makes packs whole
// that are differences from objects which the receiver has.
//
// What a server sends may be made to do harm: it refuses packs that unfold to more than
// there is room for, and holds only small parts of others in memory.
package pack

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/cache"
	"github.com/go-git/go-git/v5/plumbing/format/idxfile"
	"github.com/go-git/go-git/v5/plumbing/format/packfile"
)

// Limits on what one pack may unfold to.
const (
	maxObjects  = 5_000_000
	maxInflated = 16 << 30 // bytes, all objects together; they are streamed, not held
	maxDelta    = MaxBase  // bytes of one difference, and of what it is applied to: these are held
	maxChain    = 4095     // differences upon differences; git's own ceiling
)

// minObjectSize is the size of an empty object in a pack: its header and an empty zlib stream.
const minObjectSize = 9

// MaxBase is how large an object may be that a difference is applied to, in bytes.
const MaxBase = 128 << 20

// ErrRefused marks a pack that is refused for what it is: asking again gives the same.
var ErrRefused = errors.New("packfile rejected")

// packed is one object of a pack. It is small, because a pack may have millions.
type packed struct {
	offset int64
	hash   plumbing.Hash // zero until known
	crc    uint32
	base   int32               // of a delta that gives its base's offset: the base's position, or -1
	stored plumbing.ObjectType // as its header says
	kind   plumbing.ObjectType // of its content; of a delta, it is known together with hash
}

// indexer finds the name of each object of a pack. What is no difference is
// only streamed through, however large.
type indexer struct {
	ctx      context.Context
	pack     io.ReadWriteSeeker
	outside  Kept
	appended bool
	scanner  *packfile.Scanner
	objects  []packed         // by offset
	bases    *cache.BufferLRU // content by offset

	references map[int]plumbing.Hash // the bases of deltas that name them by hash, by the delta's position
	referenced map[plumbing.Hash]int // the positions of those bases; -1 until found
}

// Index reads a whole pack, checks its checksum, names its objects, and makes it whole if
// it is thin.
func Index(ctx context.Context, pack io.ReadWriteSeeker, kept Kept) (index *idxfile.MemoryIndex, err error) {
	defer func() {
		if err != nil && ctx.Err() == nil && !errors.Is(err, ErrRefused) {
			err = fmt.Errorf("%w: invalid pack: %w", ErrRefused, err)
		}
	}()
	defer func() {
		if p := recover(); p != nil { // of a library, by what comes from outside
			err = fmt.Errorf("malformed data: %v", p)
		}
	}()

	size, err := pack.Seek(0, io.SeekEnd)
	if err == nil {
		_, err = pack.Seek(0, io.SeekStart)
	}
	if err != nil {
		return nil, err
	}
	x := indexer{
		ctx:        ctx,
		pack:       pack,
		outside:    kept,
		scanner:    packfile.NewScanner(pack),
		references: map[int]plumbing.Hash{},
		referenced: map[plumbing.Hash]int{},
		bases:      cache.NewBufferLRU(32 * cache.MiByte),
	}
	checksum, err := x.scan(size)
	if err != nil {
		return nil, err
	}
	if err := x.resolve(); err != nil {
		return nil, err
	}
	if x.appended {
		if checksum, err = x.seal(); err != nil {
			return nil, err
		}
	}

	return newIndex(x.objects, checksum), nil
}

// scan reads the pack, which has size bytes, once from its beginning to its end.
func (x *indexer) scan(size int64) (plumbing.Hash, error) {
	_, count, err := x.scanner.Header()
	if err != nil {
		return plumbing.ZeroHash, err
	}
	if count > maxObjects {
		return plumbing.ZeroHash, fmt.Errorf("%w: %d objects, the limit is %d", ErrRefused, count, maxObjects)
	}

	expected := min(int64(count), size/minObjectSize)   // the header may lie
	x.objects = make([]packed, 0, expected+expected/64) // with room for the bases of a thin pack
	var inflated int64
	for i := range int(count) {
		if err := x.ctx.Err(); err != nil {
			return plumbing.ZeroHash, err
		}
		header, err := x.scanner.NextObjectHeader()
		if err != nil {
			return plumbing.ZeroHash, err
		}
		if inflated += header.Length; header.Length < 0 || inflated > maxInflated {
			return plumbing.ZeroHash, fmt.Errorf("%w: its objects decompress to more than %d GiB", ErrRefused, maxInflated>>30)
		}
		object, err := x.pass(*header)
		if err != nil {
			return plumbing.ZeroHash, err
		}
		if header.Type == plumbing.REFDeltaObject {
			x.references[i], x.referenced[header.Reference] = header.Reference, -1
		}
		x.objects = append(x.objects, object)
	}
	for i := range x.objects {
		x.noteHash(i)
	}
	return x.scanner.Checksum()
}

// noteHash makes an object whose hash is known available as a base.
func (x *indexer) noteHash(i int) {
	hash := x.objects[i].hash
	if _, isBase := x.referenced[hash]; isBase && !hash.IsZero() {
		x.referenced[hash] = i
	}
}

// position returns the position of the object at an offset, or -1 if none has been read there.
func (x *indexer) position(offset int64) int {
	i, found := slices.BinarySearchFunc(x.objects, offset, func(p packed, offset int64) int { return cmp.Compare(p.offset, offset) })
	if !found {
		return -1
	}
	return i
}

func (x *indexer) pass(header packfile.ObjectHeader) (packed, error) {
	object := packed{offset: header.Offset, stored: header.Type, kind: header.Type}
	if header.Type == plumbing.OFSDeltaObject {
		object.base = int32(x.position(header.OffsetReference))
	}
	if header.Type.IsDelta() {
		if header.Length > maxDelta {
			return object, fmt.Errorf("%w: a delta has %d bytes, the limit is %d", ErrRefused, header.Length, maxDelta)
		}
		n, crc, err := x.scanner.NextObject(io.Discard)
		if err == nil && n != header.Length {
			err = io.ErrUnexpectedEOF
		}
		object.crc = crc
		return object, err
	}

	hasher := plumbing.NewHasher(header.Type, header.Length)
	n, crc, err := x.scanner.NextObject(hasher)
	if err != nil {
		return object, err
	}
	if n != header.Length {
		return object, io.ErrUnexpectedEOF
	}
	object.crc, object.hash = crc, hasher.Sum()
	return object, nil
}

// resolve names the objects that are kept as differences. Those whose base is
// named only by its hash may have to wait for others.
func (x *indexer) resolve() error {
	for {
		waiting, progress := 0, false
		for i := range x.objects {
			if !x.objects[i].hash.IsZero() {
				continue
			}
			if err := x.ctx.Err(); err != nil {
				return err
			}
			known, err := x.name(i)
			if err != nil {
				return err
			}
			if progress = progress || known; !known {
				waiting++
			}
		}
		if waiting == 0 {
			return nil
		}
		if progress {
			continue
		}
		if more, err := x.complete(); err != nil {
			return err
		} else if !more {
			return fmt.Errorf("%d deltas refer to base objects that were not sent", waiting)
		}
	}
}

// name computes the hash of object i. It is false if a base is not known yet.
func (x *indexer) name(i int) (bool, error) {
	chain := []int{i} // from the object down to what is whole or remembered
	for {
		last := chain[len(chain)-1]
		if !x.objects[last].stored.IsDelta() {
			break
		}
		if _, ok := x.bases.Get(x.objects[last].offset); ok {
			break
		}
		base, ok := x.base(last)
		if !ok {
			return false, nil
		}
		if chain = append(chain, base); len(chain) > maxChain {
			return false, fmt.Errorf("%w: a delta chain is longer than %d", ErrRefused, maxChain)
		}
	}

	content, kind, err := x.whole(chain[len(chain)-1])
	for at := len(chain) - 2; at >= 0 && err == nil; at-- {
		content, err = x.apply(chain[at], content, kind)
	}
	return err == nil, err
}

func (x *indexer) base(i int) (int, bool) {
	base := int(x.objects[i].base)
	if x.objects[i].stored == plumbing.REFDeltaObject {
		base = x.referenced[x.references[i]]
	}
	return base, base >= 0
}

// whole returns the content of an object that needs no base, or is remembered.
func (x *indexer) whole(i int) ([]byte, plumbing.ObjectType, error) {
	object := x.objects[i]
	if content, ok := x.bases.Get(object.offset); ok {
		return content, object.kind, nil
	}
	content, err := x.inflate(i)
	if err == nil {
		x.bases.Put(object.offset, content)
	}
	return content, object.kind, err
}

func (x *indexer) inflate(i int) ([]byte, error) {
	header, err := x.scanner.SeekObjectHeader(x.objects[i].offset)
	if err != nil {
		return nil, err
	}
	if header.Length > MaxBase {
		return nil, fmt.Errorf("%w: a delta base has %d bytes, the limit is %d", ErrRefused, header.Length, MaxBase)
	}
	var b bytes.Buffer
	b.Grow(int(header.Length))
	_, _, err = x.scanner.NextObject(&b)
	return b.Bytes(), err
}

func (x *indexer) apply(i int, base []byte, kind plumbing.ObjectType) ([]byte, error) {
	delta, err := x.inflate(i)
	if err != nil {
		return nil, err
	}
	size, err := deltaTarget(delta)
	if err != nil {
		return nil, err
	}
	if size > MaxBase {
		return nil, fmt.Errorf("%w: a delta produces an object of %d bytes, the limit is %d", ErrRefused, size, MaxBase)
	}
	content, err := packfile.PatchDelta(base, delta)
	if err != nil {
		return nil, err
	}

	object := &x.objects[i]
	if object.hash.IsZero() {
		object.hash, object.kind = plumbing.ComputeHash(kind, content), kind
		x.noteHash(i)
	}
	x.bases.Put(object.offset, content)
	return content, nil
}

// deltaTarget reads how long the result of a delta is: its second number.
func deltaTarget(delta []byte) (uint64, error) {
	r := bufio.NewReader(bytes.NewReader(delta))
	var size uint64
	for range 2 {
		size = 0
		for shift := 0; ; shift += 7 {
			b, err := r.ReadByte()
			if err != nil || shift > 56 {
				return 0, errors.New("malformed delta")
			}
			size |= uint64(b&0x7f) << shift
			if b&0x80 == 0 {
				break
			}
		}
	}
	return size, nil
}
