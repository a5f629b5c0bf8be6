package gitsync

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/go-git/go-billy/v5/memfs"
	"github.com/go-git/go-git/v5/plumbing"
)

// countingReader is an ObjectReader that counts how often each object is read.
type countingReader struct {
	objects map[string][]byte
	reads   map[string]int
}

func (r countingReader) ObjectSize(id string) (int64, error) { return int64(len(r.objects[id])), nil }

func (r countingReader) ReadObject(id string) ([]byte, error) {
	r.reads[id]++
	return r.objects[id], nil
}

func TestDirectoryLargerThanTheCacheIsDecodedOnce(t *testing.T) {
	reader := countingReader{map[string][]byte{}, map[string]int{}}
	put := func(kind plumbing.ObjectType, data []byte) plumbing.Hash {
		id := plumbing.ComputeHash(kind, data)
		reader.objects[id.String()] = data
		return id
	}
	var listing bytes.Buffer
	file := put(plumbing.BlobObject, []byte("a"))
	for i := range maxHeld + 1 {
		fmt.Fprintf(&listing, "100644 %d\x00%s", i, file[:])
	}
	large := put(plumbing.TreeObject, listing.Bytes())
	tree := Tree{objects: openObjects(memfs.New(), ""), root: put(plumbing.TreeObject, append([]byte("40000 large\x00"), large[:]...))}
	tree.objects.external = reader
	for i := range 3 {
		if _, err := tree.ReadFile(fmt.Sprint("large/", i), 1); err != nil {
			t.Fatal(err)
		}
	}
	if n := reader.reads[large.String()]; n != 1 {
		t.Errorf("the directory was decoded %d times", n)
	}
}
