package daemon

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func volumeFiles(t *testing.T, c Config) (files []string) {
	t.Helper()
	must(t, fs.WalkDir(os.DirFS(c.DataDir), ".", func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			files = append(files, path)
		}
		return err
	}))
	return files
}

func TestRehearsalLeavesTheHostAsItWas(t *testing.T) {
	c := Config{DataDir: t.TempDir()}
	write := func(names ...string) {
		for _, name := range names {
			must(t, os.MkdirAll(filepath.Dir(filepath.Join(c.DataDir, name)), 0o700))
			must(t, os.WriteFile(filepath.Join(c.DataDir, name), nil, 0o600))
		}
	}
	write("volumes/shop/data/own", "backups/shop/data/own")
	before := volumeFiles(t, c)
	for name, crash := range map[string]func(){
		"a whole rehearsal": func() {
			write("volumes/shop/data/trial", "volumes/.aside/shop/data/trial", "backups/shop/data/trial")
		},
		"a crash before the rehearsal began": func() { must(t, os.Remove(c.rehearsalFile())) },
	} {
		must(t, c.beginRehearsal())
		if _, err := os.Stat(filepath.Join(c.DataDir, "volumes/shop")); err == nil {
			t.Fatalf("%s: the rehearsal can use the host's volumes", name)
		}
		crash()
		must(t, c.forget())
		if after := volumeFiles(t, c); !slices.Equal(after, before) {
			t.Errorf("%s: the host has %q, want %q", name, after, before)
		}
	}
}
