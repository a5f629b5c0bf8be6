package filetree

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"

	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/swarm"
)

// Lists are cut where the hash of an item says so. Adding or removing an item therefore moves no
// boundary beyond the next natural one.
const (
	meanGroup, maxGroup = 64, 256 // entries
	meanIndex, maxIndex = 32, 128 // children

	chunkSize = 1 << 20   // bytes in a chunk, and roughly the most in a pack
	largeFile = 128 << 10 // bytes from which a file has a pack of its own
)

// maxSizes is how many sizes a builder remembers, so that it does not measure each copy of a file.
const maxSizes = 10_000

// ErrTooLarge means that a tree exceeds Builder.Limit.
var ErrTooLarge = errors.New("directory is too large")

// A Source describes an entry without its content.
type Source struct {
	Path   string
	Mode   fs.FileMode
	Target string // of a link
	ID     string // of a file; changes with its content
}

// A Builder makes one tree. It holds one file and one pack in memory at a time.
type Builder struct {
	// Read returns a file's content. With again, the file is also read for each later version of the tree.
	Read  func(path string) (data []byte, again bool, err error)
	Put   func(blob []byte) error
	Limit int64 // bytes in all files

	// Measure returns a file's size. If it is set, the builder only adds up Size: it calls neither Read nor Put.
	Measure func(path string) (int64, error)

	Size int64 // bytes in the files so far

	stored map[swarm.Digest]bool
	groups map[string][]Pack // of earlier trees
	sizes  map[string]int64  // results of Measure, by Source.ID

	group   []Source
	entries []Entry // of the next pack
	pending int64   // bytes in entries
	packs   []Pack
}

// Reuse makes the builder skip the reading and storing of what a stored tree already has.
func (b *Builder) Reuse(ctx context.Context, get Getter, root swarm.Digest) error {
	stored, groups := map[swarm.Digest]bool{root: true}, map[string][]Pack{}
	err := Walk(ctx, get, root, func(_ swarm.Digest, index Index) {
		index.mark(stored)
		for _, pack := range index.Packs {
			groups[string(pack.Group)] = append(groups[string(pack.Group)], pack)
		}
	})
	if err != nil {
		return err
	}
	maps.Copy(stored, b.stored)
	maps.Copy(groups, b.groups)
	b.stored, b.groups = stored, groups
	return nil
}

// Add appends an entry. A directory must come before its contents.
func (b *Builder) Add(entry Source) error {
	b.group = append(b.group, entry)
	if len(b.group) < maxGroup && !isBoundary(entry.Path, meanGroup) {
		return nil
	}
	return b.endGroup()
}

func isBoundary(item string, mean byte) bool { return sha256.Sum256([]byte(item))[0]%mean == 0 }

func (b *Builder) endGroup() error {
	group := b.group
	b.group = b.group[:0]
	sum := sha256.New()
	for _, entry := range group {
		fmt.Fprintf(sum, "%s\x00%o\x00%s\x00%s\x00", entry.Path, uint32(entry.Mode), entry.Target, entry.ID)
	}
	key := sum.Sum(nil)[:16]
	if packs, found := b.groups[string(key)]; found {
		for _, pack := range packs {
			b.Size += pack.Size
		}
		b.packs = append(b.packs, packs...)
		return b.checkSize()
	}

	if b.Measure != nil {
		return b.measure(group)
	}
	first := len(b.packs)
	for _, entry := range group {
		again, err := b.pack(entry)
		if err != nil {
			return err
		}
		if again {
			key = nil
		}
	}
	err := b.endPack(nil)
	for i := first; i < len(b.packs); i++ {
		b.packs[i].Group = key
	}
	return err
}

func (b *Builder) measure(group []Source) (err error) {
	if b.sizes == nil || len(b.sizes) > maxSizes {
		b.sizes = map[string]int64{}
	}
	for _, entry := range group {
		size, known := b.sizes[entry.ID]
		if !entry.Mode.IsRegular() {
			size = int64(len(entry.Target))
		} else if !known {
			if size, err = b.Measure(entry.Path); err != nil {
				return err
			}
			b.sizes[entry.ID] = size
		}
		b.Size += size
	}
	return b.checkSize()
}

func (b *Builder) checkSize() error {
	if b.Size > b.Limit {
		return ErrTooLarge
	}
	return nil
}

func (b *Builder) pack(from Source) (again bool, err error) {
	entry := Entry{Path: []byte(from.Path), Mode: from.Mode, Data: []byte(from.Target)}
	if from.Mode.IsRegular() {
		if entry.Data, again, err = b.Read(from.Path); err != nil {
			return false, err
		}
	}
	size := int64(len(entry.Data))
	b.Size += size
	if err := b.checkSize(); err != nil {
		return false, err
	}
	if size >= largeFile || b.pending+size > chunkSize {
		if err := b.endPack(nil); err != nil {
			return false, err
		}
	}
	b.pending += size
	if size < largeFile {
		b.entries = append(b.entries, entry)
		return again, nil
	}

	var chunks []swarm.Digest
	for chunk := range slices.Chunk(entry.Data, chunkSize) {
		digest, err := b.put(chunk)
		if err != nil {
			return false, err
		}
		chunks = append(chunks, digest)
	}
	entry.Data = []byte(codec.DigestBytes(fmt.Append(nil, chunks))) // so that the pack's digest identifies the content
	b.entries = append(b.entries, entry)
	return again, b.endPack(chunks)
}

func (b *Builder) endPack(chunks []swarm.Digest) error {
	if len(b.entries) == 0 {
		return nil
	}
	digest, err := b.putValue(b.entries)
	b.packs = append(b.packs, Pack{Digest: digest, Chunks: chunks, Size: b.pending})
	b.entries, b.pending = nil, 0
	return err
}

// Finish stores what is left, and returns the digest of the tree.
func (b *Builder) Finish() (swarm.Digest, error) {
	if err := b.endGroup(); err != nil || b.Measure != nil {
		return "", err
	}
	level, err := putIndexes(b, b.packs, func(p Pack) swarm.Digest { return p.Digest }, func(packs []Pack) Index { return Index{Packs: packs} })
	for err == nil && len(level) > 1 {
		level, err = putIndexes(b, level, func(d swarm.Digest) swarm.Digest { return d }, func(list []swarm.Digest) Index { return Index{Indexes: list} })
	}
	if err != nil {
		return "", err
	}
	return level[0], nil
}

// putIndexes stores one level of a tree. The result is not empty, and is shorter than a list of several children.
func putIndexes[T any](b *Builder, children []T, digestOf func(T) swarm.Digest, index func([]T) Index) (level []swarm.Digest, err error) {
	for len(children) > 0 || len(level) == 0 {
		n := min(2, len(children))
		for n < min(len(children), maxIndex) && !isBoundary(string(digestOf(children[n-1])), meanIndex) {
			n++
		}
		digest, err := b.putValue(index(children[:n]))
		if err != nil {
			return nil, err
		}
		level, children = append(level, digest), children[n:]
	}
	return level, nil
}

func (b *Builder) putValue(value any) (swarm.Digest, error) {
	data, err := codec.Encode(value)
	if err != nil {
		return "", err
	}
	return b.put(data)
}

func (b *Builder) put(blob []byte) (swarm.Digest, error) {
	digest := codec.DigestBytes(blob)
	if b.stored[digest] {
		return digest, nil
	}
	return digest, b.Put(blob)
}
