// Package forgetest provides a mock forge with a single repository. Every request and response is
// validated against the published OpenAPI spec of GitHub, GitLab, Gitea or Forgejo, and a violation
// fails the test. Behavior that the specs do not cover (rate limits, permission errors, pagination)
// is modeled on the real forges. Only the endpoints that package forge calls are implemented.
package forgetest

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// Token is the only valid API token. Requests with any other token get a 404.
const Token = "secret"

// Forge serves the repository "team/stacks". It is safe for concurrent use.
type Forge struct {
	T    *testing.T // required; invalid requests fail this test
	Kind string     // required; "github", "gitlab", "gitea" or "forgejo"
	Else http.Handler

	mu   sync.Mutex
	spec *apiSpec
	body []byte // body of the current request

	pulls         []Pull
	comments      []Note
	lastID        int64
	statuses      map[string][]Said    // keyed by commit, oldest first
	targets       map[[2]string]Target // of the newest status, keyed by commit and context
	visibility    string               // set by SetVisibility
	missingCommit string               // set by Forget

	requests      []string
	counted       int       // requests that count against the rate limit
	remaining     int       // requests allowed before resetAt
	resetAt       time.Time // end of the rate limit window
	refusal       *Refusal
	dropResponses int // number of upcoming writes that get no response
}

// Refusal is an error response that the mock returns for all write requests.
type Refusal struct {
	Code    int
	Header  map[string]string
	Message string
}

// Pull is a pull request.
type Pull struct {
	Number       int
	Commit       string
	Branch, Base string
	Fork         bool
	Closed       bool
	Merged       bool // requires Closed
	Title, Body  string
	Draft        bool
	Author       string // on GitHub, a name that ends in "[bot]" is an app's
	Labels       string // separated by commas
}

// Note is a comment on a pull request.
type Note struct {
	ID     int64
	Number int // pull request number
	Text   string
	Edits  int
}

// Open creates or replaces a pull request.
func (f *Forge) Open(pull Pull) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.pulls = slices.DeleteFunc(f.pulls, func(p Pull) bool { return p.Number == pull.Number })
	f.pulls = append(f.pulls, pull)
	slices.SortFunc(f.pulls, func(a, b Pull) int { return b.Number - a.Number })
}

// SetVisibility makes the repository "private", "internal" or "public", which it is at first.
func (f *Forge) SetVisibility(visibility string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.visibility = visibility
}

// Comment adds a comment as another user and returns its ID.
func (f *Forge) Comment(number int, text string) int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.add(number, text).ID
}

// Edit replaces the text of a comment, as a maintainer could.
func (f *Forge) Edit(id int64, text string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := range f.comments {
		if f.comments[i].ID == id {
			f.comments[i].Text = text
		}
	}
}

// Delete removes a comment, as a maintainer could.
func (f *Forge) Delete(id int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.comments = slices.DeleteFunc(f.comments, func(c Note) bool { return c.ID == id })
}

// Forget makes the forge treat commit as missing.
func (f *Forge) Forget(commit string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.missingCommit = commit
}

func (f *Forge) add(number int, text string) Note {
	f.lastID++
	comment := Note{ID: f.lastID, Number: number, Text: text}
	f.comments = append(f.comments, comment)
	return comment
}

// Comments returns the comments on a pull request, oldest first.
func (f *Forge) Comments(number int) []Note {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.commentsOn(number)
}

func (f *Forge) commentsOn(number int) []Note {
	return slices.DeleteFunc(slices.Clone(f.comments), func(c Note) bool { return c.Number != number })
}

// Limit sets a rate limit. The forge accepts the given number of further requests, then rejects all
// requests until the given time.
func (f *Forge) Limit(remaining int, until time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.remaining, f.resetAt = remaining, until
}

// Refuse makes all write requests fail with the given error response. Pass nil to accept writes
// again.
func (f *Forge) Refuse(refusal *Refusal) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.refusal = refusal
}

// Lose simulates lost responses. The forge stores the next n new comments or statuses, but aborts
// each connection without responding.
func (f *Forge) Lose(n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.dropResponses = n
}

func (f *Forge) maybeDropResponse() {
	if f.dropResponses > 0 {
		f.dropResponses--
		panic(http.ErrAbortHandler)
	}
}

// Requests returns the requests received since the last call, in the form "GET /pulls", and the
// number of them that count against the rate limit.
func (f *Forge) Requests() (all []string, counted int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	all, counted = f.requests, f.counted
	f.requests, f.counted = nil, 0
	return all, counted
}

// ServeHTTP implements the forge's API.
func (f *Forge) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	path, inRepo := strings.CutPrefix(r.URL.EscapedPath(), f.root()+f.repository())
	if !inRepo && f.Else != nil {
		f.Else.ServeHTTP(w, r)
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.requests = append(f.requests, r.Method+" "+path)
	if f.spec == nil {
		var err error
		if f.spec, err = loadSpec(f.Kind); err != nil {
			f.T.Error(err)
			return
		}
	}
	if !inRepo {
		f.T.Errorf("%s: unexpected request for %s", f.Kind, r.URL)
		w.WriteHeader(http.StatusNotFound)
	} else if !f.reject(w, r) {
		f.dispatch(w, r, path)
	}
}

// root returns the base path of the API.
func (f *Forge) root() string {
	return map[string]string{"github": "/api/v3", "gitlab": "/api/v4", "gitea": "/api/v1", "forgejo": "/api/v1"}[f.Kind]
}

func (f *Forge) repository() string {
	if f.Kind == "gitlab" {
		return "/projects/team%2Fstacks"
	}
	return "/repos/team/stacks"
}

// reject reports whether a request must fail, and if so writes the error response. A request fails
// if it is unauthorized, if it exceeds the rate limit, or if it is a write while Refuse is in
// effect.
func (f *Forge) reject(w http.ResponseWriter, r *http.Request) bool {
	authorization := map[string]string{"github": "Bearer ", "gitlab": "Bearer ", "gitea": "token ", "forgejo": "token "}[f.Kind] + Token
	if r.Header.Get("Authorization") != authorization || r.UserAgent() == "" {
		writeJSON(w, http.StatusNotFound, errorBody("Not Found"))
		return true
	}
	if f.refusal != nil && r.Method != http.MethodGet {
		for name, value := range f.refusal.Header {
			w.Header().Set(name, value)
		}
		writeJSON(w, f.refusal.Code, errorBody(f.refusal.Message))
		return true
	}
	if time.Now().Before(f.resetAt) {
		if f.remaining <= 0 {
			w.Header().Set("X-RateLimit-Remaining", "0")
			w.Header().Set("X-RateLimit-Reset", fmt.Sprint(f.resetAt.Unix()))
			writeJSON(w, http.StatusForbidden, errorBody("API rate limit exceeded"))
			return true
		}
		f.remaining--
	}
	f.counted++
	return false
}
