package pack

import (
	"bytes"
	"compress/zlib"
	"crypto/sha1" //nolint:gosec // git's format
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/go-git/go-git/v5/plumbing"
)

// A thin pack holds differences from objects that the receiver has said it
// has. These are appended to it, since a pack on disk must stand alone.

// Kept reads an object that is kept already.
type Kept func(id plumbing.Hash) (plumbing.ObjectType, []byte, error)

// complete appends the missing bases that are kept. It reports whether there were any.
func (x *indexer) complete() (bool, error) {
	missing := map[plumbing.Hash]bool{}
	before := len(x.objects)
	for i := range before {
		base, byHash := x.references[i]
		if !byHash || x.referenced[base] >= 0 || missing[base] {
			continue
		}
		missing[base] = true
		kind, content, err := x.outside(base)
		if err != nil {
			continue // another pass may name it; if none does, that is told
		}
		if err := x.append(base, kind, content); err != nil {
			return false, err
		}
	}
	return len(x.objects) > before, nil
}

// append writes an object where the checksum was, which moves to the new end.
func (x *indexer) append(id plumbing.Hash, kind plumbing.ObjectType, content []byte) error {
	end, err := x.pack.Seek(-int64(len(id)), io.SeekEnd)
	if err != nil {
		return err
	}
	entry, err := encodeObject(kind, content)
	if err != nil {
		return err
	}
	if _, err := x.pack.Write(append(entry, make([]byte, len(id))...)); err != nil {
		return err
	}

	x.referenced[id] = len(x.objects)
	x.objects = append(x.objects, packed{offset: end, hash: id, crc: crc32.ChecksumIEEE(entry), stored: kind, kind: kind})
	x.bases.Put(end, content)
	x.appended = true
	return nil
}

// encodeObject writes an object as packs have it: type and size, seven bits to
// a byte but four in the first, then the content deflated.
func encodeObject(kind plumbing.ObjectType, content []byte) ([]byte, error) {
	var b bytes.Buffer
	size := uint64(len(content))
	first := byte(kind)<<4 | byte(size&15)
	for size >>= 4; size > 0; size >>= 7 {
		b.WriteByte(first | 0x80)
		first = byte(size & 0x7f)
	}
	b.WriteByte(first)

	w := zlib.NewWriter(&b)
	_, err := w.Write(content)
	if err = errors.Join(err, w.Close()); err != nil {
		return nil, fmt.Errorf("deflate object: %w", err)
	}
	return b.Bytes(), nil
}

// seal corrects the count of objects and the checksum of a pack that was appended to.
func (x *indexer) seal() (plumbing.Hash, error) {
	var count [4]byte
	binary.BigEndian.PutUint32(count[:], uint32(len(x.objects)))
	if _, err := x.pack.Seek(8, io.SeekStart); err != nil {
		return plumbing.ZeroHash, err
	}
	if _, err := x.pack.Write(count[:]); err != nil {
		return plumbing.ZeroHash, err
	}

	end, err := x.pack.Seek(-int64(len(plumbing.ZeroHash)), io.SeekEnd)
	if err != nil {
		return plumbing.ZeroHash, err
	}
	if _, err := x.pack.Seek(0, io.SeekStart); err != nil {
		return plumbing.ZeroHash, err
	}
	hasher := sha1.New() //nolint:gosec // git's format
	if _, err := io.CopyN(hasher, x.pack, end); err != nil {
		return plumbing.ZeroHash, err
	}
	sum := plumbing.Hash(hasher.Sum(nil))
	_, err = x.pack.Write(sum[:])
	return sum, err
}
