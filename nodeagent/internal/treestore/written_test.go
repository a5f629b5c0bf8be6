package treestore

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestOnlyNewContentCountsAsWritten(t *testing.T) {
	store, upper := &Store{dir: t.TempDir()}, t.TempDir()
	first, reloaded := codec.DigestBytes([]byte("first")), codec.DigestBytes([]byte("reloaded"))
	for dir, files := range map[string]map[string]string{
		store.Path(first):    {"chowned": "same", "edited": "abc", "site.conf": "old"},
		store.Path(reloaded): {"site.conf": "new"},
		upper: {
			"chowned": "same", "edited": "xyz", "site.conf": "new", "mount-point": "", "app.pid": "1", "__pycache__/x": "code", "uploads/cat.jpg": "cat",
		},
	} {
		for name, content := range files {
			os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755)
			if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
	root, err := os.OpenRoot(upper)
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close()
	got := slices.Collect(store.Written(root, []swarm.Digest{first, reloaded}, 100))
	if want := []string{"edited", "uploads/cat.jpg"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
