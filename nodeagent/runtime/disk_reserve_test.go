package runtime

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
)

func TestRemovalSucceedsOnFullDisk(t *testing.T) {
	dir := t.TempDir()
	privileges.Require(t, privileges.Namespaces)
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=16m"); err != nil {
		t.Fatal("cannot mount a small disk:", err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })
	if err := os.Mkdir(filepath.Join(dir, "containerd"), 0o700); err != nil {
		t.Fatal(err)
	}
	s := newImageStore(paths{Config{Dir: dir}}, nil, nil)
	s.ensureReserve()

	for round := range 2 { // the first removal must restore the reserve
		image := filepath.Join(dir, "image")
		if err := os.WriteFile(image, make([]byte, 16<<20), 0o600); !isDiskFull(err) {
			t.Fatalf("got %v, want ENOSPC", err)
		}
		err := s.withReserve(func() error {
			if err := os.WriteFile(filepath.Join(dir, "meta.db"), make([]byte, (round+1)<<20), 0o600); err != nil {
				return err
			}
			return os.Remove(image)
		})
		if err != nil {
			t.Fatalf("round %d: %v", round, err)
		}
	}
}
