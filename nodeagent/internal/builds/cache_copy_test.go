package builds

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"os"
	"testing"
)

func TestCopyOfACacheIsSparseAndIndependent(t *testing.T) {
	const size = 32 << 20
	c := caches(t.TempDir())
	production, want := c.path("shop", false), make([]byte, size)
	file, err := os.Create(production)
	must(t, err)
	for offset, length := range map[int]int{0: 10, 1 << 20: 2*copyStep + 5, 20 << 20: 100} {
		rand.Read(want[offset : offset+length])
		_, err := file.WriteAt(want[offset:offset+length], int64(offset))
		must(t, err)
	}
	must(t, errors.Join(file.Truncate(size), file.Close()))
	holds := func(path string) bool {
		got, err := os.ReadFile(path)
		return err == nil && bytes.Equal(got, want)
	}

	for name, try := range map[string]func() (bool, error){
		"no cache":     func() (bool, error) { return c.checkOutCopy(t.Context(), c.path("blog", false), size, size) },
		"another size": func() (bool, error) { return c.checkOutCopy(t.Context(), production, 2*size, size) },
		"no room":      func() (bool, error) { return c.checkOutCopy(t.Context(), production, size, copyStep) },
	} {
		if copied, err := try(); copied || err != nil {
			t.Fatalf("%s: copied = %t, err = %v", name, copied, err)
		}
	}
	if copied, err := c.checkOutCopy(t.Context(), production, size, size); !copied || !holds(c.active()) {
		t.Fatalf("copied = %t, err = %v, or the copy differs", copied, err)
	}
	if info, err := os.Stat(c.active()); err != nil || allocated(info) > size/4 {
		t.Errorf("the copy has lost its holes (err = %v)", err)
	}

	must(t, os.WriteFile(c.active(), []byte("poison"), 0o600))
	must(t, errors.Join(c.checkIn(c.path("pr", true), size), c.remove(c.path("pr", true))))
	if entries, _ := os.ReadDir(string(c)); len(entries) != 1 || !holds(production) {
		t.Errorf("after the preview's removal, the node has %v, or production's cache has changed", entries)
	}
}

func TestCopyEndsWhenProductionPreemptsTheBuild(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := copySparse(ctx, nil, nil, nil); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}
