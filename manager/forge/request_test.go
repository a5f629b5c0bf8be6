package forge

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/netutil/retryafter"
	"github.com/gitswarm/gitswarm/manager/forge/forgetest"
)

func TestRateLimitResponsesSetRetryDelay(t *testing.T) {
	inAnHour := fmt.Sprint(time.Now().Add(time.Hour).Unix())
	for name, c := range map[string]struct {
		kind         string
		response     forgetest.Refusal
		wait         time.Duration
		noDelayGiven bool
	}{
		"GitHub primary limit with 403":        {"github", forgetest.Refusal{Code: 403, Header: map[string]string{"X-RateLimit-Remaining": "0", "X-RateLimit-Reset": inAnHour}, Message: "API rate limit exceeded for user ID 1."}, time.Hour, false},
		"GitHub primary limit with 429":        {"github", forgetest.Refusal{Code: 429, Header: map[string]string{"X-RateLimit-Remaining": "0", "X-RateLimit-Reset": inAnHour}}, time.Hour, false},
		"GitHub secondary limit with 403":      {"github", forgetest.Refusal{Code: 403, Header: map[string]string{"Retry-After": "120", "X-RateLimit-Remaining": "4000", "X-RateLimit-Reset": inAnHour}}, 2 * time.Minute, false},
		"GitHub secondary limit with 429":      {"github", forgetest.Refusal{Code: 429, Header: map[string]string{"Retry-After": "120"}}, 2 * time.Minute, false},
		"GitHub secondary limit without delay": {"github", forgetest.Refusal{Code: 403, Message: "You have exceeded a secondary rate limit. Please wait a few minutes before you try again."}, time.Minute, true},
		"Retry-After as a date":                {"github", forgetest.Refusal{Code: 429, Header: map[string]string{"Retry-After": time.Now().Add(time.Hour).UTC().Format(http.TimeFormat)}}, time.Hour, false},
		"Retry-After out of range":             {"github", forgetest.Refusal{Code: 429, Header: map[string]string{"Retry-After": "9999999999"}}, time.Minute, true},
		"Retry-After as a Unix time":           {"github", forgetest.Refusal{Code: 429, Header: map[string]string{"Retry-After": inAnHour}}, time.Minute, true},
		"Retry-After negative":                 {"github", forgetest.Refusal{Code: 429, Header: map[string]string{"Retry-After": "-5"}}, time.Minute, true},
		"reset in the past":                    {"github", forgetest.Refusal{Code: 429, Header: map[string]string{"X-RateLimit-Remaining": "0", "X-RateLimit-Reset": "60"}}, time.Minute, true},
		"reset in milliseconds":                {"github", forgetest.Refusal{Code: 429, Header: map[string]string{"X-RateLimit-Remaining": "0", "X-RateLimit-Reset": inAnHour + "000"}}, time.Minute, true},
		"GitHub bare 429":                      {"github", forgetest.Refusal{Code: 429}, time.Minute, true},
		"GitLab per-minute limit":              {"gitlab", forgetest.Refusal{Code: 429, Header: map[string]string{"RateLimit-Remaining": "0", "RateLimit-Reset": inAnHour, "Retry-After": "30"}, Message: "Retry later"}, 30 * time.Second, false},
	} {
		t.Run(name, func(t *testing.T) {
			forge, repository := startForge(t, c.kind)
			forge.Refuse(&c.response)
			start := time.Now()
			for call, err := range map[string]error{
				"set status":   repository.Set(t.Context(), commit, CommitState{Success, "healthy"}),
				"edit comment": repository.EditComment(t.Context(), 5, Comment{ID: 1, Text: "hello"}),
			} {
				busy, is := errors.AsType[*retryafter.BusyError](err)
				if !is || busy.Unsaid != c.noDelayGiven || (busy.Until.Sub(start)-c.wait).Abs() > 20*time.Second {
					t.Errorf("%s: got %v, want a retry delay of %s", call, err, c.wait)
				}
			}
		})
	}
}

func TestRateLimitAppliesToReads(t *testing.T) {
	forEachForge(t, func(t *testing.T, forge *forgetest.Forge, repository *Repository) {
		forge.Limit(1, time.Now().Add(time.Hour))
		if _, err := repository.Comments(t.Context(), 5, ""); err != nil {
			t.Error(err)
		}
		if _, err := repository.Comments(t.Context(), 5, ""); !errors.As(err, new(*retryafter.BusyError)) {
			t.Errorf("got %v, want a BusyError", err)
		}
	})
}

// The error also quotes the forge's message, because the real cause may be something else, such as
// an archived repository.
func TestErrorNamesMissingPermission(t *testing.T) {
	permissions := map[string][2]string{ // for statuses and for comments
		"github":  {`the token needs "Commit statuses: write", or the scope repo:status`, `the token needs "Pull requests: write", or the scope repo`},
		"gitlab":  {"Maintainer if it is protected", "the token needs the role Reporter and the scope api"},
		"gitea":   {"the token needs the scope write:repository", "the token needs the scopes read:repository and write:issue"},
		"forgejo": {"the token needs the scope write:repository", "the token needs the scopes read:repository and write:issue"},
	}
	forEachForge(t, func(t *testing.T, forge *forgetest.Forge, repository *Repository) {
		forge.Refuse(&forgetest.Refusal{Code: http.StatusForbidden, Message: "Resource not accessible by personal access token"})
		wantErrorContains(t, repository.Set(t.Context(), commit, CommitState{Success, ""}), "403 Forbidden: Resource not accessible by personal access token", permissions[forge.Kind][0])
		_, err := repository.AddComment(t.Context(), 5, "hello")
		wantErrorContains(t, err, permissions[forge.Kind][1])

		repository.Token = "another" // forges hide the repository from invalid tokens
		wantErrorContains(t, repository.Set(t.Context(), commit, CommitState{Success, ""}), "404 Not Found", permissions[forge.Kind][0])
		_, err = repository.PullRequests(t.Context(), "main", PullRequests{})
		wantErrorContains(t, err, "404 Not Found", permissions[forge.Kind][1])
	})
}

// A forge can lack a commit if it is a mirror that lags behind.
func TestErrorNamesMissingCommit(t *testing.T) {
	forEachForge(t, func(t *testing.T, forge *forgetest.Forge, repository *Repository) {
		forge.Forget(commit)
		wantErrorContains(t, repository.Set(t.Context(), commit, CommitState{Success, ""}), commit[:8])
		_, err := repository.Status(t.Context(), commit)
		wantErrorContains(t, err, commit[:8])
	})
}

func wantErrorContains(t *testing.T, err error, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("error %v does not contain %q", err, text)
		}
	}
}

// Links may use page numbers or cursors. The token must not be sent to the link's host.
func TestPaginationFollowsLinkHeader(t *testing.T) {
	var requests []string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests = append(requests, r.URL.RequestURI())
		if len(requests) == 1 {
			w.Header().Add("Link", `<https://example.org/first?cursor=x>; rel="first", <https://example.org/elsewhere?cursor=eyJpZCI6IjQyIn0&per_page=50>; rel="next"`)
			w.Header().Set("X-Next-Page", "")
		}
		fmt.Fprintf(w, `[{"id": %d, "body": "hello"}]`, len(requests))
	}))
	t.Cleanup(server.Close)
	found, err := newRepository(t, server, "gitlab").Comments(t.Context(), 5, "hello")
	if err != nil || len(found) != 2 || len(requests) != 2 || requests[1] != "/api/v4/projects/team%2Fstacks/merge_requests/5/notes?cursor=eyJpZCI6IjQyIn0&per_page=50" {
		t.Errorf("got requests %q, comments %v, error %v; want both pages from the same API", requests, found, err)
	}
}
