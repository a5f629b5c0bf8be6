//go:build packages

package packages

import (
	"os"
	"path/filepath"
	"runtime"
	"testing"
)

// TestPackagesAreReproducible rebuilds HEAD in a different directory and compares checksums.
func TestPackagesAreReproducible(t *testing.T) {
	commit, err := command(t.Context(), root, "git", "rev-parse", "HEAD")
	must(t, err)
	rebuilt := filepath.Join(t.TempDir(), "again")
	tree := filepath.Join(t.TempDir(), "some", "other", "folder")
	must(t, makePackages(t.Context(), tree, commit, runtime.GOARCH, rebuilt))
	want, err := os.ReadFile(filepath.Join(built.current, "SHA256SUMS"))
	must(t, err)
	got, err := os.ReadFile(filepath.Join(rebuilt, "SHA256SUMS"))
	must(t, err)
	if string(got) != string(want) {
		t.Errorf("two builds of %s differ:\n%s\n%s", commit, want, got)
	}
}
