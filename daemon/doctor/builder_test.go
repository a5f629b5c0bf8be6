package doctor

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/buildproto"
)

func TestBuilderMustExistAndMatch(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", dir)
	if f := checkBuilder(t.Context()); f.Result != "warn" || !strings.Contains(f.Text, "not installed") {
		t.Errorf("without a builder: %+v", f)
	}
	for version, want := range map[int]string{buildproto.Version: "ok", buildproto.Version + 1: "warn"} {
		script := fmt.Appendf(nil, "#!/bin/sh\necho '{\"Version\":%d}'\n", version)
		if err := os.WriteFile(filepath.Join(dir, buildproto.Binary), script, 0o755); err != nil {
			t.Fatal(err)
		}
		if f := checkBuilder(t.Context()); f.Result != want {
			t.Errorf("protocol %d: got %+v, want %s", version, f, want)
		}
	}
}
