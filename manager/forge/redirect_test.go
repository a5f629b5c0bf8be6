package forge

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
)

// handlerTransport serves requests for any host without a network.
type handlerTransport func(http.ResponseWriter, *http.Request)

func (h handlerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	h(w, r)
	return w.Result(), nil
}

func oldRepository(t *testing.T, kind string, serve handlerTransport) *Repository {
	t.Helper()
	r, err := At(&url.URL{Scheme: "https", Host: "git.example.org", Path: "/team/old"}, kind)
	if err != nil {
		t.Fatal(err)
	}
	r.Client, r.Token, r.Name = serve, "secret", "gitswarm"
	return r
}

func TestWritesReachARenamedRepository(t *testing.T) {
	for kind, c := range map[string]struct {
		old, moved  string
		writeStatus int
	}{
		"github":  {"/repos/team/old", "/repositories/7", http.StatusTemporaryRedirect},
		"gitea":   {"/team/old", "/team/new", http.StatusMovedPermanently},
		"forgejo": {"/team/old", "/team/new", http.StatusFound},
		"gitlab":  {"/team%2Fold", "/7", http.StatusMethodNotAllowed},
	} {
		t.Run(kind, func(t *testing.T) {
			var writes []string
			r := oldRepository(t, kind, func(w http.ResponseWriter, r *http.Request) {
				body, _ := io.ReadAll(r.Body)
				switch uri := r.URL.RequestURI(); {
				case strings.Contains(uri, c.old) && r.Method == http.MethodGet:
					http.Redirect(w, r, strings.Replace(uri, c.old, c.moved, 1), http.StatusMovedPermanently)
				case strings.Contains(uri, c.old) && c.writeStatus == http.StatusMethodNotAllowed:
					w.WriteHeader(c.writeStatus)
				case strings.Contains(uri, c.old):
					http.Redirect(w, r, strings.Replace(uri, c.old, c.moved, 1), c.writeStatus)
				case r.Method == http.MethodGet:
					_, _ = io.WriteString(w, `[{"context": "gitswarm", "status": "success"}]`)
				case strings.HasSuffix(r.Header.Get("Authorization"), " secret") && strings.Contains(string(body), "hello"):
					writes = append(writes, r.Method)
					_, _ = io.WriteString(w, `{"id": 1}`)
				}
			})
			if got, err := r.Status(t.Context(), commit); err != nil || got.State != Success {
				t.Errorf("Status = %v, %v", got, err)
			}
			if err := r.Set(t.Context(), commit, CommitState{Success, "hello"}); err != nil {
				t.Error(err)
			}
			if err := r.EditComment(t.Context(), 5, Comment{ID: 1, Text: "hello"}); err != nil {
				t.Error(err)
			}
			if len(writes) != 2 || writes[0] != http.MethodPost || !slices.Contains([]string{http.MethodPatch, http.MethodPut}, writes[1]) {
				t.Errorf("the renamed repository got the writes %v, want a status and an edit", writes)
			}
		})
	}
}

func TestOtherRedirectsFailAndGetNoToken(t *testing.T) {
	const path = "/api/v1/repos/team/old/statuses/" + commit
	for name, target := range map[string]string{
		"another host": "https://other.example.org" + path,
		"a subdomain":  "https://x.git.example.org" + path,
		"another port": "https://git.example.org:8443" + path,
		"plain HTTP":   "http://git.example.org" + path,
		"a login page": "/user/login?code=hidden",
		"a loop":       path,
	} {
		r := oldRepository(t, "gitea", func(w http.ResponseWriter, r *http.Request) {
			if r.URL.String() != "https://git.example.org"+path {
				t.Errorf("%s: the token was sent to %s", name, r.URL)
				return
			}
			http.Redirect(w, r, target, http.StatusMovedPermanently)
		})
		err := r.Set(t.Context(), commit, CommitState{Success, "healthy"})
		if err == nil || !strings.Contains(err.Error(), "use its new URL") || strings.Contains(err.Error(), "hidden") {
			t.Errorf("%s: got error %v", name, err)
		}
	}
}
