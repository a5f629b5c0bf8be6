package contexts

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

func TestConcurrentChangesKeepAllContexts(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	const commands = 20
	var wg sync.WaitGroup
	for i := range commands {
		wg.Go(func() {
			err := Update(func(file *File) error {
				file.Put(Context{Name: fmt.Sprint("c", i)})
				return nil
			})
			if err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	if file, err := Read(); err != nil || len(file.Contexts) != commands {
		t.Errorf("got %d contexts, want %d (error: %v)", len(file.Contexts), commands, err)
	}
}

func TestUpdateWritesThroughASymlink(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("XDG_CONFIG_HOME", dir)
	target := filepath.Join(dir, "dotfiles.yaml")
	err := errors.Join(
		os.WriteFile(target, []byte("contexts: []\n"), 0o600),
		os.Mkdir(filepath.Join(dir, "gitswarm"), 0o700),
		os.Symlink("../dotfiles.yaml", filepath.Join(dir, "gitswarm", "contexts.yaml")),
		Update(func(file *File) error {
			file.Put(Context{Name: "prod"})
			return nil
		}),
	)
	if err != nil {
		t.Fatal(err)
	}
	if data, err := os.ReadFile(target); err != nil || !strings.Contains(string(data), "prod") {
		t.Errorf("the link's target holds %q, %v; want the new context", data, err)
	}
}
