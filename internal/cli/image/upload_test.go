package image

import (
	"compress/gzip"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"os"
	"path"
	"slices"
	"sync"
	"testing"
	"testing/fstest"

	"github.com/opencontainers/go-digest"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestUploadResumes(t *testing.T) {
	dir := t.TempDir()
	os.CopyFS(dir, fstest.MapFS{
		"manifest.json": {Data: []byte(`[{"Config": "config", "Layers": ["a", "b"]}]`)},
		"config":        {Data: []byte(`{"os": "linux"}`)}, "a": {Data: []byte("a")}, "b": {Data: []byte("b")},
	})
	var mu sync.Mutex
	received, missing := "", []swarm.Digest{swarm.Digest(digest.FromString("a")), swarm.Digest(digest.FromString("b"))}
	server := http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		if content, err := gzip.NewReader(r.Body); err == nil {
			data, _ := io.ReadAll(content)
			if received += string(data); received == "ab" {
				panic(http.ErrAbortHandler)
			}
			missing = slices.DeleteFunc(missing, func(d swarm.Digest) bool { return string(d) == path.Base(r.URL.Path) })
		}
		json.NewEncoder(w).Encode(control.PushedImage{Missing: missing})
	})}
	listener, err := net.Listen("unix", dir+"/api")
	if err != nil {
		t.Fatal(err)
	}
	go server.Serve(listener)
	defer server.Close()

	err = push(t.Context(), &cli.App{Host: "unix://" + dir + "/api", Stdout: io.Discard, Stderr: io.Discard}, dir, "shop/web")
	mu.Lock()
	defer mu.Unlock()
	if err != nil || received != "abb" {
		t.Errorf("sent %q, %v; want only the interrupted layer again", received, err)
	}
}
