package filetree

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/swarm"
)

// store holds blobs, and counts the work of the last build.
type store struct {
	blobs         map[swarm.Digest][]byte
	reads, stored int
}

func (s *store) get(_ context.Context, digest swarm.Digest) ([]byte, error) {
	if data, ok := s.blobs[digest]; ok {
		return data, nil
	}
	return nil, fs.ErrNotExist
}

func (s *store) build(t *testing.T, files map[string]string, limit int64, earlier ...swarm.Digest) (swarm.Digest, error) {
	t.Helper()
	if s.reads, s.stored = 0, 0; s.blobs == nil {
		s.blobs = map[swarm.Digest][]byte{}
	}
	b := Builder{
		Limit: limit,
		Read: func(name string) ([]byte, bool, error) {
			s.reads++
			return []byte(files[name]), files[name] == "encrypted", nil
		},
		Put: func(blob []byte) error {
			s.blobs[codec.DigestBytes(blob)], s.stored = blob, s.stored+len(blob)
			return nil
		},
	}
	for _, root := range earlier {
		if err := b.Reuse(t.Context(), s.get, root); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if err := b.Add(Source{Path: name, Mode: 0o644, ID: string(codec.DigestBytes([]byte(files[name])))}); err != nil {
			return "", err
		}
	}
	return b.Finish()
}

func numbered(n int) map[string]string {
	files := map[string]string{}
	for i := range n {
		files[fmt.Sprintf("file%06d", i)] = fmt.Sprint(i)
	}
	return files
}

func TestChangeOfOneFileCostsLessThanOnePercent(t *testing.T) {
	var s store
	files := numbered(50_000)
	root, _ := s.build(t, files, 1<<30)
	whole := s.stored
	for name, change := range map[string]func(){
		"edit":   func() { files["file025000"] = "other" },
		"add":    func() { files["file000100a"] = "new" },
		"remove": func() { delete(files, "file040000") },
	} {
		change()
		root, _ = s.build(t, files, 1<<30, root)
		if s.stored*100 > whole || s.reads*100 > len(files) {
			t.Errorf("%s: stored %d of %d bytes, and read %d files", name, s.stored, whole, s.reads)
		}
	}
	if fresh, _ := new(store).build(t, files, 1<<30); fresh != root {
		t.Errorf("the tree's digest depends on its history: %s and %s", fresh, root)
	}
}

// The digest is in the task specs of running containers. A build that computes another one would
// replace them with the stack's next commit.
func TestFormatIsStable(t *testing.T) {
	files := numbered(5000)
	files["large"] = strings.Repeat("x", 3*chunkSize+1)
	const want = "sha256:f82a9521280837dade893c95dc4315c44d408e4fe4dae79a7932048d1d2ecef3"
	if got, err := new(store).build(t, files, 1<<30); got != want || err != nil {
		t.Errorf("got %s, %v; want %s", got, err, want)
	}
}

func TestMarkFindsEveryBlob(t *testing.T) {
	var s store
	files := numbered(5000)
	files["large"] = strings.Repeat("x", chunkSize) + "y"
	root, _ := s.build(t, files, 1<<30)
	marked := map[swarm.Digest]bool{}
	if err := Mark(t.Context(), s.get, root, marked); err != nil {
		t.Fatal(err)
	}
	if got, want := slices.Sorted(maps.Keys(marked)), slices.Sorted(maps.Keys(s.blobs)); !slices.Equal(got, want) {
		t.Errorf("marked %d of %d blobs", len(got), len(want))
	}
}

func TestFileIsReadAgainOnRequest(t *testing.T) {
	var s store
	files := map[string]string{"a": "encrypted"}
	root, _ := s.build(t, files, 100)
	if again, _ := s.build(t, files, 100, root); again != root || s.reads != 1 || s.stored != 0 {
		t.Errorf("read %d files and stored %d bytes, want 1 and 0", s.reads, s.stored)
	}
}

func TestLimitCountsReusedFiles(t *testing.T) {
	var s store
	files := map[string]string{"a": "12345"}
	root, _ := s.build(t, files, 5)
	for _, earlier := range [][]swarm.Digest{nil, {root}} {
		if _, err := s.build(t, files, 4, earlier...); !errors.Is(err, ErrTooLarge) {
			t.Errorf("with %d earlier trees: got %v, want ErrTooLarge", len(earlier), err)
		}
	}
}

func TestCopiesOfAFileAreMeasuredOnce(t *testing.T) {
	calls := 0
	b := Builder{Limit: 1 << 20, Measure: func(string) (int64, error) { calls++; return 10, nil }}
	for i := range 1000 {
		if err := b.Add(Source{Path: fmt.Sprint(i), ID: fmt.Sprint(i % 2)}); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := b.Finish(); err != nil || b.Size != 10_000 || calls != 2 {
		t.Errorf("measured %d bytes in %d calls: %v", b.Size, calls, err)
	}
}
