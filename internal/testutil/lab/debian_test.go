package lab

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
)

func TestDebianLayerIsBuiltAndCached(t *testing.T) {
	privileges.Require(t, privileges.Root, privileges.Programs("apt-get"))
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	file, err := debianLayer(t.Context(), "busybox echo made >/etc/made", "mawk")
	if err != nil {
		t.Fatal(err)
	}
	modes := layerModes(t, file)
	for name, want := range map[string]int64{"./usr/bin/mawk": 0o755, "./etc/made": 0o644, "./tmp/": 0o1777} {
		if mode, ok := modes[name]; !ok || mode != want {
			t.Errorf("%s: exists %t, mode %o, want mode %o", name, ok, mode, want)
		}
	}

	t.Setenv("PATH", "") // a rebuild would now fail
	if again, err := debianLayer(t.Context(), "busybox echo made >/etc/made", "mawk"); err != nil || again != file {
		t.Errorf("second call returned %s (%v), want cached %s", again, err, file)
	}
}

// layerModes returns the mode of each file in a layer.
func layerModes(t *testing.T, layer string) map[string]int64 {
	t.Helper()
	file, err := os.Open(layer)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	plain, err := gzip.NewReader(file)
	if err != nil {
		t.Fatal(err)
	}
	modes := make(map[string]int64)
	for reader := tar.NewReader(plain); ; {
		header, err := reader.Next()
		if errors.Is(err, io.EOF) {
			return modes
		}
		if err != nil {
			t.Fatal(err)
		}
		modes[header.Name] = header.Mode
	}
}
