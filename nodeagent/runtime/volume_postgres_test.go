package runtime

import (
	"os"
	"path/filepath"
	"testing"
)

func TestVolumeReportFindsPostgresDirectories(t *testing.T) {
	for want, files := range map[string]map[string]string{
		"15 .\n":                   {"PG_VERSION": "15\n", "base/1/PG_VERSION": "15\n"},
		"18 18/docker\n9.6 data\n": {"18/docker/PG_VERSION": "18\n", "data/PG_VERSION": "9.6\n"},
		"15 .\n18 18/docker\n":     {"PG_VERSION": "15\n", "18/docker/PG_VERSION": "18\n"},
		"":                         {"a/b/c/PG_VERSION": "15\n", "d/PG_VERSION": "text", "e/PG_VERSION/f": "15"},
	} {
		volume := t.TempDir()
		for name, text := range files {
			name = filepath.Join(volume, name)
			if os.MkdirAll(filepath.Dir(name), 0o700) != nil || os.WriteFile(name, []byte(text), 0o600) != nil {
				t.Fatal("cannot write", name)
			}
		}
		if got := postgresDirectories(volume); got != want {
			t.Errorf("directories of %v = %q, want %q", files, got, want)
		}
	}
}
