package runtime

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"os"
	"testing"

	"github.com/gitswarm/gitswarm/internal/util/filecopy"
)

func TestNewContainerGetsFilesSyncedAfterAnEarlierStartFoundNone(t *testing.T) {
	first := started(t, tinySpec(t))
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	if err := w.WriteHeader(&tar.Header{Name: "synced.txt", Mode: 0o644}); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	l, err := shared.runtime.alive(first.ID)
	if err != nil {
		t.Fatal(err)
	}
	if err := shared.runtime.syncFiles(shared.runtime.namespaced(t.Context()), l, first.ID, &archive, io.Discard); err != nil {
		t.Fatal(err)
	}
	second := started(t, tinySpec(t))
	inside(t, second.ID, "test -f /synced.txt")
}

func TestCompleteSyncReplacesTheKeptArchives(t *testing.T) {
	c := started(t, tinySpec(t))
	l, err := shared.runtime.alive(c.ID)
	if err != nil {
		t.Fatal(err)
	}
	complete := map[string]string{filecopy.CompleteRecord: "true"}
	for i, step := range []struct {
		records map[string]string
		kept    int
	}{{complete, 1}, {nil, 2}, {nil, 3}, {complete, 1}} {
		var archive bytes.Buffer
		w := tar.NewWriter(&archive)
		if err := errors.Join(w.WriteHeader(&tar.Header{Name: "synced.txt", Mode: 0o644, PAXRecords: step.records}), w.Close()); err != nil {
			t.Fatal(err)
		}
		if err := shared.runtime.syncFiles(shared.runtime.namespaced(t.Context()), l, c.ID, &archive, io.Discard); err != nil {
			t.Fatal(err)
		}
		if kept, _ := os.ReadDir(shared.runtime.syncedDirOf(c.ID)); len(kept) != step.kept {
			t.Errorf("after sync %d, %d archives are kept, want %d", i+1, len(kept), step.kept)
		}
	}
}
