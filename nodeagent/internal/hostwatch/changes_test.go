package hostwatch

import (
	"os"
	"path/filepath"
	"testing"
)

func TestOnlyFilesFromBeforeAChangeAreOutdated(t *testing.T) {
	dir, record := t.TempDir(), New(filepath.Join(t.TempDir(), "record"))
	file := filepath.Join(dir, "table", "rows")
	write := func() int64 {
		if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte("row"), 0o600); err != nil {
			t.Fatal(err)
		}
		changed, _ := record.LastChange(t.Context(), dir)
		return changed
	}
	left := write()
	if record.Outdated(t.Context(), dir, left) {
		t.Error("files that have the change are outdated")
	}
	if !record.Outdated(t.Context(), dir, left+1) {
		t.Fatal("files from before the change are not outdated")
	}
	for writes := 0; write() == left; writes++ { // change times advance only with each tick of the kernel
		if writes == 100_000 {
			t.Fatal("a write to a file in a subdirectory was not noticed")
		}
	}
	if record.Outdated(t.Context(), dir, left+1) {
		t.Error("files that were written since are outdated")
	}
}
