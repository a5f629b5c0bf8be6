package gitsync

import (
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"testing"
	"time"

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

func TestFetchingSubmodulesLeavesNoConnectionOpen(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	r.pin("lib", "../lib.git", r.sibling("lib").push("one", map[string]string{"a": "1"}))
	r.pin("gone", "../gone.git", strings.Repeat("1", 40))
	id := r.push("one", nil)
	var open atomic.Int64
	server := httptest.NewUnstartedServer(newGitServer(t, r).Config.Handler)
	server.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		open.Add(map[http.ConnState]int64{http.StateNew: 1, http.StateClosed: -1}[state])
	}
	server.Start()
	defer server.Close()

	source := swarm.Source{ID: "s1", URL: server.URL + "/repo.git", Branch: "main"}
	tree := follow(t, New(Config{Dir: t.TempDir()}), source, tokenCredential).commit(id).Tree
	expectFile(t, tree, "lib/a", "1")
	expectRefusal(t, tree, "gone", "cannot be read")
	for deadline := time.Now().Add(20 * time.Second); open.Load() > 1; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) { // well before the idle timeout
			t.Fatalf("%d connections are open, want only that of the source", open.Load())
		}
	}
}
