package pack

import (
	"bytes"
	"testing"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/format/idxfile"
	"pgregory.net/rapid"
)

func TestIndexFileEqualsThatOfGoGit(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var objects []packed
		var reference idxfile.Writer
		offset, checksum := int64(12), plumbing.Hash{1}
		for range rapid.IntRange(0, 50).Draw(t, "count") {
			// Few distinct hashes give duplicates, and large objects give offsets of 64 bits.
			hash := plumbing.Hash{rapid.Byte().Draw(t, "first"), rapid.ByteMax(1).Draw(t, "second")}
			object := packed{offset: offset, hash: hash, crc: rapid.Uint32().Draw(t, "crc")}
			objects, offset = append(objects, object), offset+rapid.Int64Range(1, 1<<30).Draw(t, "size")
			reference.Add(object.hash, uint64(object.offset), object.crc)
		}
		if err := reference.OnFooter(checksum); err != nil {
			t.Fatal(err)
		}
		want, err := reference.Index()
		if err != nil {
			t.Fatal(err)
		}
		if got, want := indexFile(t, newIndex(objects, checksum)), indexFile(t, want); !bytes.Equal(got, want) {
			t.Fatalf("index is\n%x\nwant\n%x", got, want)
		}
	})
}

func indexFile(t *rapid.T, index *idxfile.MemoryIndex) []byte {
	var b bytes.Buffer
	if _, err := idxfile.NewEncoder(&b).Encode(index); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}
