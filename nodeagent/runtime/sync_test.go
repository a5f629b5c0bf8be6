package runtime

import (
	"archive/tar"
	"bytes"
	"io"
	"testing"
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
