package gitsync

import (
	"net/http"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/fakegithub"
)

func TestAGitHubAppFetchesCommitsAndLFSFiles(t *testing.T) {
	r := newRepository(t)
	server, app := newGitServer(t, r), fakegithub.NewApp(t, "repo", token)
	large := newLargeStore(server, "certificate")
	server.meddle(func(git http.Handler) http.Handler {
		mux := http.NewServeMux()
		mux.Handle("/api/v3/", app)
		mux.Handle("/", large.serve(git))
		return mux
	})
	id := r.push("one", map[string]string{"a": pointerTo("certificate")})
	tree := follow(t, New(Config{Dir: t.TempDir()}), server.source(), app.Credential).commit(id).Tree
	if got := read(t, tree, "a"); got != "certificate" {
		t.Errorf("read %q", got)
	}
}
