package forge

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/manager/forge/forgetest"
)

const commit = "3f2c91a0b1c2d3e4f5a6b7c8d9e0f1a2b3c4d5e6"

func newRepository(t *testing.T, server *httptest.Server, kind string) *Repository {
	t.Helper()
	web, err := url.Parse(server.URL + "/team/stacks")
	if err != nil {
		t.Fatal(err)
	}
	repository, err := At(web, kind)
	if err != nil {
		t.Fatal(err)
	}
	repository.Token, repository.Name, repository.Client = forgetest.Token, "gitswarm", http.DefaultTransport
	return repository
}

func TestStatusRoundTrip(t *testing.T) {
	forEachForge(t, func(t *testing.T, forge *forgetest.Forge, repository *Repository) {
		if status, err := repository.Status(t.Context(), commit); err != nil || status != (CommitState{}) {
			t.Errorf("initial status = %v, %v; want none", status, err)
		}
		for _, status := range []CommitState{{Pending, "it is being rolled out"}, {Failure, strings.Repeat("é", 200)}, {Success, "healthy"}} {
			if err := repository.Set(t.Context(), commit, status); err != nil {
				t.Error(err)
			}
			got, err := repository.Status(t.Context(), commit)
			if err != nil || got.State != status.State || !strings.HasPrefix(status.Text, strings.TrimSuffix(got.Text, "…")) {
				t.Errorf("got status %v, want %v (error: %v)", got, status, err)
			}
		}
		for _, text := range []string{"it is being rolled out", "it waits for an approval"} { // GitLab rejects the second
			if err := repository.Set(t.Context(), commit, CommitState{Pending, text}); err != nil {
				t.Error(err)
			}
		}
	})
}

// A leader that failed to find its own status would post a duplicate.
func TestStatusIsFoundOnLastPage(t *testing.T) {
	forEachForge(t, func(t *testing.T, forge *forgetest.Forge, repository *Repository) {
		if err := repository.Set(t.Context(), commit, CommitState{Success, "healthy"}); err != nil {
			t.Error(err)
		}
		for i := range 120 {
			forge.Say(commit, forgetest.Said{Context: fmt.Sprint("ci/", i), State: "success"})
		}
		if got, err := repository.Status(t.Context(), commit); err != nil || got.Text != "healthy" {
			t.Errorf("got status %v, %v; want the status from the last page", got, err)
		}
	})
}

func TestForgeIsDetectedFromHost(t *testing.T) {
	for address, want := range map[string]string{
		"https://github.com/team/stacks":          "https://api.github.com/repos/team/stacks",
		"https://Acme.ghe.com/team/stacks":        "https://api.acme.ghe.com/repos/team/stacks",
		"https://gitlab.com/group/sub/stacks":     "https://gitlab.com/api/v4/projects/group%2Fsub%2Fstacks",
		"https://codeberg.org/team/stacks":        "https://codeberg.org/api/v1/repos/team/stacks",
		"https://git.example.org:8443/team/stack": "",
	} {
		web, _ := url.Parse(address)
		repository, err := At(web, "")
		if want == "" {
			if !errors.Is(err, ErrUnknown) {
				t.Errorf("%s: %v", address, err)
			}
			continue
		}
		if err != nil || repository.api != want {
			t.Errorf("%s: got %v, want API URL %s (error: %v)", address, repository, want, err)
		}
	}
}

func TestEveryForgeAcceptsACanceledStatusWithAnyText(t *testing.T) {
	forEachForge(t, func(t *testing.T, forge *forgetest.Forge, repository *Repository) {
		options := StatusOptions{URL: "https://cluster.example.org/", Canceled: true}
		if err := repository.SetWith(t.Context(), commit, CommitState{Failure, "🚨 no\x00\xff\n café "}, options); err != nil {
			t.Fatal(err)
		}
		if got, err := repository.Status(t.Context(), commit); err != nil || got != (CommitState{Failure, "no café"}) {
			t.Errorf("got status %q, %v", got, err)
		}
		if state := forge.Statuses(commit)[0].State; state != "error" && state != "canceled" {
			t.Errorf("got state %s", state)
		}
	})
}
