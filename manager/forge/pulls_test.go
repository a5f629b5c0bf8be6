package forge

import (
	"cmp"
	"fmt"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/manager/forge/forgetest"
)

// forEachForge runs test as a subtest against a mock of each forge type.
func forEachForge(t *testing.T, test func(t *testing.T, forge *forgetest.Forge, repository *Repository)) {
	for _, kind := range []string{"github", "gitlab", "gitea", "forgejo"} {
		t.Run(kind, func(t *testing.T) {
			forge, repository := startForge(t, kind)
			test(t, forge, repository)
		})
	}
}

func startForge(t *testing.T, kind string) (*forgetest.Forge, *Repository) {
	forge := &forgetest.Forge{T: t, Kind: kind}
	server := httptest.NewServer(forge)
	t.Cleanup(server.Close)
	return forge, newRepository(t, server, kind)
}

func TestListOpenPullRequests(t *testing.T) {
	forEachForge(t, func(t *testing.T, forge *forgetest.Forge, repository *Repository) {
		for number := 1; number <= 120; number++ {
			forge.Open(forgetest.Pull{Number: number, Commit: fmt.Sprint("c", number), Branch: "fix", Base: "main", Fork: number == 2, Closed: number == 3})
		}
		forge.Open(forgetest.Pull{Number: 121, Commit: "other", Branch: "fix", Base: "release/1"})
		open, err := repository.PullRequests(t.Context(), "main", PullRequests{})
		if err != nil || len(open.All) != 119 {
			t.Fatalf("got %d open pull requests, %v; want 119", len(open.All), err)
		}
		last := open.All[117:]
		ref := map[string]string{"gitlab": "refs/merge-requests/1/head"}[forge.Kind]
		if want := (PullRequest{Number: 1, Commit: "c1", Ref: cmp.Or(ref, "refs/pull/1/head"), Base: "main", Open: true, Branch: "fix"}); last[1] != want {
			t.Errorf("got %+v, want %+v", last[1], want)
		}
		if !last[0].Fork || last[0].Number != 2 {
			t.Errorf("got %+v, want pull request 2 from a fork", last[0])
		}
		if closed, err := repository.PullRequest(t.Context(), 3); err != nil || closed.Open || closed.Commit != "c3" {
			t.Errorf("pull request 3 = %+v, %v; want closed", closed, err)
		}
		if deleted, err := repository.PullRequest(t.Context(), 500); err != nil || deleted.Open {
			t.Errorf("deleted pull request 500 = %+v, %v; want not open", deleted, err)
		}
		if other, err := repository.PullRequests(t.Context(), "release/1", PullRequests{}); err != nil || len(other.All) != 1 {
			t.Errorf("pull requests for release/1 = %+v, %v; want one", other.All, err)
		}
	})
}

// On Gitea, anyone with read access can create such a pull request with git push.
func TestBranchlessPullRequestCountsAsFork(t *testing.T) {
	forge, repository := startForge(t, "gitea")
	forge.Open(forgetest.Pull{Number: 1, Commit: "c1", Branch: "refs/pull/1/head", Base: "main"})
	open, err := repository.PullRequests(t.Context(), "main", PullRequests{})
	if err != nil || len(open.All) != 1 || !open.All[0].Fork {
		t.Errorf("got %+v, %v", open.All, err)
	}
}

func TestCachedListUsesNoGitHubQuota(t *testing.T) {
	forEachForge(t, func(t *testing.T, forge *forgetest.Forge, repository *Repository) {
		for number := 1; number <= 120; number++ {
			forge.Open(forgetest.Pull{Number: number, Commit: "old", Base: "main"})
		}
		open, err := repository.PullRequests(t.Context(), "main", PullRequests{})
		if err != nil {
			t.Fatal(err)
		}
		forge.Requests()
		again, err := repository.PullRequests(t.Context(), "main", open)
		if err != nil || !slices.Equal(again.All, open.All) {
			t.Errorf("cached list differs from the original (error: %v)", err)
		}
		if _, counted := forge.Requests(); forge.Kind == "github" && counted != 0 {
			t.Errorf("%d requests counted against the rate limit, want 0", counted)
		}
		forge.Open(forgetest.Pull{Number: 7, Commit: "new", Base: "main"})
		again, err = repository.PullRequests(t.Context(), "main", again)
		if err != nil || len(again.All) != 120 || again.All[113].Commit != "new" {
			t.Errorf("last page is stale (error: %v)", err)
		}
	})
}

func TestFindAndEditComment(t *testing.T) {
	forEachForge(t, func(t *testing.T, forge *forgetest.Forge, repository *Repository) {
		for range 70 {
			forge.Comment(5, "looks good")
		}
		longest := strings.Repeat("é", MaxCommentSize/2)
		id, err := repository.AddComment(t.Context(), 5, "<!-- mine -->"+longest[:MaxCommentSize-20])
		if err != nil {
			t.Fatal(err)
		}
		forge.Comment(5, "> <!-- mine --> is quoted")
		found, err := repository.Comments(t.Context(), 5, "<!-- mine -->")
		if err != nil || len(found) != 2 || found[0].ID != id {
			t.Fatalf("found %d comments, %v; want 2, ours first", len(found), err)
		}
		if err := repository.EditComment(t.Context(), 5, Comment{ID: id, Text: "changed"}); err != nil {
			t.Error(err)
		}
		if now := forge.Comments(5); now[70].Text != "changed" || now[71].Edits != 0 {
			t.Errorf("comments after edit = %+v, want only ours edited", now[70:])
		}
	})
}
