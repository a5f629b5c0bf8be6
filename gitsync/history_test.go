package gitsync

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

// TestWentPastFindsAncestors also looks for an ancestor that is 61 commits behind the head. Only 50
// commits are fetched from a server without partial clone filters.
func TestWentPastFindsAncestors(t *testing.T) {
	t.Parallel()
	r := divergedRepository(t, 60)
	server := newGitServer(t, r)
	sent := countBytes(server)
	near, far, unrelated := strings.TrimSpace(r.git("rev-parse", "main~3")), strings.TrimSpace(r.git("rev-parse", "main~61")), strings.TrimSpace(r.git("rev-parse", "feature"))
	s := New(Config{Dir: t.TempDir()})
	for _, c := range []struct {
		name, setting string
		source        swarm.Source
		wantFar       bool
	}{
		{"local", "", r.source(), true},
		{"plain", "", server.source(), false},
		{"filters", "uploadpack.allowFilter", server.source(), true},
	} {
		if c.setting != "" {
			r.run(r.bare, "git", "config", c.setting, "true")
			r.run(r.bare, "git", "config", "uploadpack.allowReachableSHA1InWant", "true")
		}
		sent.Store(0)
		c.source.Branch = "main"
		head, err := s.Fetch(t.Context(), c.source, tokenCredential)
		if err != nil {
			t.Fatal(err)
		}
		wentPast := func(id string) bool {
			found, err := s.WentPast(t.Context(), c.source, tokenCredential, head.Revision, func(r swarm.Revision) bool { return r.Commit() == id })
			if err != nil {
				t.Errorf("%s: %v", c.name, err)
			}
			return found
		}
		for id, want := range map[string]bool{near: true, far: c.wantFar, unrelated: false, head.Revision.Commit(): false, strings.Repeat("ab", 20): false} {
			if wentPast(id) != want {
				t.Errorf("%s: WentPast(%s) = %v, want %v", c.name, id, !want, want)
			}
		}
		if again, err := s.Commit(c.source, head.Revision); err != nil || again.Revision != head.Revision {
			t.Errorf("%s: head is no longer cached: %v", c.name, err)
		}
	}
}
