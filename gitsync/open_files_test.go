package gitsync

import (
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestReadingLooseObjectsLeavesNoFileOpen(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // a finalizer would close the files
	r := newRepository(t)
	hash := r.push("one", map[string]string{"a": "1"})
	commit, err := New(Config{Dir: t.TempDir()}).Commit(r.source(), swarm.NewRevision("main", hash))
	if err != nil {
		t.Fatal(err)
	}
	read(t, commit.Tree, "a")

	descriptors, _ := filepath.Glob("/proc/self/fd/*")
	for _, fd := range descriptors {
		if path, _ := os.Readlink(fd); strings.Contains(path, t.Name()) && strings.Contains(path, "/objects/") {
			t.Errorf("%s is still open", path)
		}
	}
}
