package daemon

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestLeavingWithoutADaemonKeepsVolumesAndBackups(t *testing.T) {
	for name, c := range map[string]struct{ files, left []string }{
		"with data":    {[]string{"volumes/shop/data/_data/rows", "backups/shop/data/1"}, []string{"backups", "volumes"}},
		"only backups": {[]string{"backups/shop/data/1"}, []string{"backups"}},
		"without data": {},
	} {
		config := Config{DataDir: filepath.Join(t.TempDir(), "data")}
		for _, file := range append(c.files, "containerd/image", "build-cache/layer") {
			path := filepath.Join(config.DataDir, file)
			if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path, nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		kept, err := config.removeAllButData()
		entries, readErr := os.ReadDir(config.DataDir)
		var left []string
		for _, entry := range entries {
			left = append(left, entry.Name())
		}
		if err != nil || !slices.Equal(left, c.left) || len(kept) != len(c.left) || os.IsNotExist(readErr) != (c.left == nil) {
			t.Errorf("%s: left %q and reported %q (%v, %v), want %q", name, left, kept, err, readErr, c.left)
		}
		for _, file := range c.files {
			if _, err := os.Stat(filepath.Join(config.DataDir, file)); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
}
