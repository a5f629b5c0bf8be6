package gitsync

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestFetchRevisionNeedsNoFetchByID(t *testing.T) {
	r := newRepository(t)
	ids := map[string]string{}
	for _, content := range []string{"1", "2", "3"} {
		ids[content] = r.push(content, map[string]string{"a": content})
	}
	source, syncer := newGitServer(t, r).source(), New(Config{Dir: t.TempDir()})
	if _, err := syncer.FetchRevision(t.Context(), source, tokenCredential, swarm.NewRevision("main", strings.Repeat("1", 40))); err == nil {
		t.Error("fetched a commit that does not exist")
	}
	for _, want := range []string{"1", "1", "3", "2"} {
		commit, err := syncer.FetchRevision(t.Context(), source, tokenCredential, swarm.NewRevision("main", ids[want]))
		if err != nil {
			t.Fatal(err)
		}
		if got := read(t, commit.Tree, "a"); got != want {
			t.Errorf("commit %s has the content %q", want, got)
		}
	}
}
