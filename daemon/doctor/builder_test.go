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
	for version, mismatch := range map[int]bool{buildproto.Version: false, buildproto.Version + 1: true} {
		script := fmt.Appendf(nil, "#!/bin/sh\necho '{\"Version\":%d}'\n", version)
		if err := os.WriteFile(filepath.Join(dir, buildproto.Binary), script, 0o755); err != nil {
			t.Fatal(err)
		}
		if f := checkBuilder(t.Context()); strings.Contains(f.Text, "does not match") != mismatch || mismatch && f.Result != "warn" {
			t.Errorf("protocol %d: got %+v", version, f)
		}
	}
}
