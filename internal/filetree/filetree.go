// Package filetree stores a directory as a Merkle tree of small blobs, so that two versions of it share
// almost all of their blobs. It defines the format and builds it. It reads and writes no files.
//
// A tree's digest is part of a task spec, so equal directories must keep yielding equal blobs: the
// constants in this package are part of the data format, and blobs are not compressed.
package filetree

import (
	"context"
	"fmt"
	"io/fs"

	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/swarm"
)

// An Index is an inner node of a tree, or its root. It has either Indexes or Packs.
type Index struct {
	Indexes []swarm.Digest `cbor:"1,keyasint,omitempty"`
	Packs   []Pack         `cbor:"2,keyasint,omitempty"`
}

// A Pack refers to a blob with a list of entries. The packs of a tree, in order, list every directory
// before its contents.
type Pack struct {
	Digest swarm.Digest   `cbor:"1,keyasint,omitempty"`
	Chunks []swarm.Digest `cbor:"2,keyasint,omitempty"` // the content of a large file, which is the only entry
	Size   int64          `cbor:"3,keyasint,omitempty"` // bytes in its files

	// Group identifies the source entries that this pack and its neighbors were made from. A later
	// version of the tree reuses them without reading the files. It is empty if they must be read.
	Group []byte `cbor:"4,keyasint,omitempty"`
}

// An Entry is a file, directory or symbolic link.
type Entry struct {
	Path []byte      `cbor:"1,keyasint,omitempty"` // relative to the tree's root; not always UTF-8
	Mode fs.FileMode `cbor:"2,keyasint,omitempty"`
	Data []byte      `cbor:"3,keyasint,omitempty"` // a small file's content, a digest of a large file's chunks, or a link's target
}

// A Getter returns the content of a blob.
type Getter func(context.Context, swarm.Digest) ([]byte, error)

// Walk visits the indexes of a tree in order, parents first.
func Walk(ctx context.Context, get Getter, root swarm.Digest, visit func(swarm.Digest, Index)) error {
	data, err := get(ctx, root)
	if err != nil {
		return err
	}
	var index Index
	if err := codec.Decode(data, &index); err != nil {
		return fmt.Errorf("decode directory index %s: %w", root, err)
	}
	visit(root, index)
	for _, child := range index.Indexes {
		if err := Walk(ctx, get, child, visit); err != nil {
			return err
		}
	}
	return nil
}

// Mark adds all blobs of a tree to a set. It reads only the indexes.
func Mark(ctx context.Context, get Getter, root swarm.Digest, blobs map[swarm.Digest]bool) error {
	blobs[root] = true
	return Walk(ctx, get, root, func(_ swarm.Digest, index Index) { index.mark(blobs) })
}

func (index Index) mark(blobs map[swarm.Digest]bool) {
	for _, child := range index.Indexes {
		blobs[child] = true
	}
	for _, pack := range index.Packs {
		blobs[pack.Digest] = true
		for _, chunk := range pack.Chunks {
			blobs[chunk] = true
		}
	}
}
