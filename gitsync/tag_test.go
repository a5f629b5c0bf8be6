package gitsync

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

// The branch points to the same commit, so the server sends the tag only if it is requested.
func TestTagIsFetchedWhenOnlyTheTagChanges(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	r.push("one", map[string]string{"a": "1"})
	server := newGitServer(t, r)
	for _, source := range []swarm.Source{server.source(), {ID: "s1", URL: r.bare}} {
		retag := func(message string) {
			r.git("tag", "-f", "-a", "v1", "-m", message)
			r.git("push", "-q", "--force", "origin", "v1")
		}
		syncer := New(Config{Dir: t.TempDir()})
		source.Branch = "v1"
		for _, message := range []string{"first", "second"} {
			retag(message)
			f := follow(t, syncer, source, tokenCredential)
			if tag := f.next("a commit", hasCommit).Commit.Tag; !strings.HasSuffix(string(tag), message+"\n") {
				t.Errorf("%s: got tag %q", source.URL, tag)
			}
			retag("replaced")
			f.ask()
			if tag := f.next("the commit again", hasCommit).Commit.Tag; !strings.HasSuffix(string(tag), "replaced\n") {
				t.Errorf("%s: got tag %q after replacing it", source.URL, tag)
			}
			f.stop()
		}
		source.Branch = "main"
		if commit, err := syncer.Fetch(t.Context(), source, tokenCredential); err != nil || commit.Tag != nil {
			t.Errorf("%s: fetching a branch: got a tag or an error: %v", source.URL, err)
		}
	}
}
