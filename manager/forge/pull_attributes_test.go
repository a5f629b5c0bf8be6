package forge

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/gitswarm/gitswarm/manager/forge/forgetest"
)

func TestDraftsBotsAndLabelsAreRecognized(t *testing.T) {
	forEachForge(t, func(t *testing.T, forge *forgetest.Forge, repository *Repository) {
		bot := map[string]string{
			"github": "dependabot[bot]", "gitlab": "project_12_bot_4ffca233d8", "gitea": "gitea-actions", "forgejo": "renovate-bot",
		}[forge.Kind]
		forge.Open(forgetest.Pull{Number: 1, Base: "main", Author: "talbot", Title: "WIP: only the forge decides"})
		forge.Open(forgetest.Pull{Number: 2, Base: "main", Author: bot, Draft: true, Labels: "bug,Needs Preview"})
		open, err := repository.PullRequests(t.Context(), "main", PullRequests{})
		if err != nil {
			t.Fatal(err)
		}
		if p := open.All[0]; !p.Draft || !p.Bot || p.Author != bot || !p.HasLabel("needs preview") || p.HasLabel("preview") {
			t.Errorf("got %+v, want a bot's draft with two labels", p)
		}
		if p := open.All[1]; p.Draft || p.Bot || p.HasLabel("bug") {
			t.Errorf("got %+v, want a person's pull request without labels", p)
		}
	})
}

func TestDraftOfOlderGiteaIsRecognizedByItsTitle(t *testing.T) {
	for title, want := range map[string]bool{"wip: a": true, "[WIP] a": true, "Wipe the cache": false} {
		var p pullResponse
		if err := json.Unmarshal([]byte(`{"labels": null, "user": null, "title": "`+title+`"}`), &p); err != nil || p.isDraft() != want {
			t.Errorf("%q: draft = %t, %v", title, p.isDraft(), err)
		}
	}
}

// respondWith returns a client whose requests all get the same response.
func respondWith(t *testing.T, kind, body string) *Repository {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, body) }))
	t.Cleanup(server.Close)
	return newRepository(t, server, kind)
}

func TestOnlyPrivateRepositoriesArePrivate(t *testing.T) {
	forEachForge(t, func(t *testing.T, forge *forgetest.Forge, repository *Repository) {
		for _, visibility := range []string{"private", "internal", "public"} {
			forge.SetVisibility(visibility)
			if private, err := repository.IsPrivate(t.Context()); err != nil || private != (visibility == "private" && !repository.kind.hasPublicAccess) {
				t.Errorf("%s repository: private = %t, %v", visibility, private, err)
			}
		}
	})
	for _, body := range []string{`[]`, `{}`, `null`, `<html>`, `{"private": true, "visibility": 1}`} {
		if private, err := respondWith(t, "forgejo", body).IsPrivate(t.Context()); err != nil || private {
			t.Errorf("response %s: private = %t, %v", body, private, err)
		}
	}
}

func TestGitLabStatusIsThatOfTheNewestPipeline(t *testing.T) {
	repository := respondWith(t, "gitlab", `[{"id": 1, "name": "n", "status": "success"},
		{"id": 3, "name": "n", "status": "failed", "target_url": "https://new"}, {"id": 2, "name": "n", "status": "pending"}]`)
	repository.Name = "n"
	if state, link, err := repository.StatusWithURL(t.Context(), "c1"); err != nil || state.State != Failure || link != "https://new" {
		t.Errorf("got %+v, %q, %v", state, link, err)
	}
}
