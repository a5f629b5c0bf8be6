// Package forge is a client for the REST APIs of GitHub, GitLab, Gitea and Forgejo. It gets and
// sets commit statuses, lists pull requests, and creates and edits pull request comments. It does
// not decide what to report and does not retry failed requests.
package forge

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"unicode"

	"github.com/gitswarm/gitswarm/internal/util/shorten"
)

// Commit states supported by all forges.
const (
	Pending = "pending"
	Success = "success"
	Failure = "failure"
)

// CommitState is the status that a forge displays next to a commit.
type CommitState struct {
	State string
	Text  string // posted as Description(Text)
}

// MaxStatusLength is the maximum length of a status description in characters. GitHub rejects longer
// descriptions.
const MaxStatusLength = 140

const (
	maxPages  = 20
	pageSize  = 50 // Gitea's maximum
	maxPrefix = 3  // path segments in the base URL of a self-hosted GitLab
)

// Repository is an API client for one repository on a forge.
type Repository struct {
	Token  string            // required; needs permission for the calls that are made
	Name   string            // commit status context, e.g. "gitswarm/production"; only used for statuses
	Client http.RoundTripper // required

	kind kind
	api  string // base URL of the repository in the forge's API

	fallbacks []string // other candidates for api; cleared once one has responded
}

// kind holds the API details that differ between forges.
type kind struct {
	header     func(token string) (name, value string)
	statuses   string // path format for a commit's latest statuses: commit, page size, page number
	failure    string
	canceled   string // a final state that is neither success nor failure
	permission string // token permission required for statuses
	pulls      pullPaths

	redirectsOnlyReads bool // other requests for a moved repository get status 405
	hasPipelines       bool // a commit has separate statuses in each of its pipelines, and each pipeline belongs to a ref
	hasPublicAccess    bool // parts of a private repository can be opened to all signed-in users, which the API does not report
}

func bearer(secret string) (string, string) { return "Authorization", "Bearer " + secret }
func token(secret string) (string, string)  { return "Authorization", "token " + secret }

// GitLab treats setting a status as an update of the branch's pipeline. Only users who may merge or
// push to the branch are allowed to update it.
const gitlabStatusPermission = "the api scope and a role that can merge into the branch (Maintainer if it is protected, otherwise Developer)"

var kinds = map[string]kind{
	"github":  {bearer, "/commits/%s/status?per_page=%d&page=%d", "failure", "error", "\"Commit statuses: write\", or the scope repo:status", githubPulls, false, false, false},
	"gitlab":  {bearer, "/repository/commits/%s/statuses?per_page=%d&page=%d", "failed", "canceled", gitlabStatusPermission, gitlabPulls, true, true, false},
	"gitea":   {token, "/commits/%s/status?limit=%d&page=%d", "failure", "error", "the scope write:repository", giteaPulls, false, false, true},
	"forgejo": {token, "/commits/%s/status?limit=%d&page=%d", "failure", "error", "the scope write:repository", forgejoPulls, false, false, false},
}

// ErrUnknown is returned when the forge type cannot be detected from the host name and must be
// configured.
var ErrUnknown = errors.New("cannot detect the forge type; set `forge:` to github, gitlab or gitea")

// At returns a client for the repository with the given web URL. The forge type may be empty for
// well-known hosts such as github.com.
func At(web *url.URL, forge string) (*Repository, error) {
	known := map[string]string{"github.com": "github", "gitlab.com": "gitlab", "gitea.com": "gitea", "codeberg.org": "forgejo"}
	hostname := strings.ToLower(web.Hostname())
	if strings.HasSuffix(hostname, ".ghe.com") { // GitHub Enterprise Cloud with data residency
		known[hostname] = "github"
	}
	forge = cmp.Or(forge, known[hostname])
	kind, ok := kinds[forge]
	if !ok {
		return nil, fmt.Errorf("%s: %w", web.Host, ErrUnknown)
	}

	segments, host := strings.Split(strings.Trim(web.Path, "/"), "/"), web.Scheme+"://"+web.Host
	// split treats the first prefix segments as the forge's base path.
	split := func(prefix int) (base, repository string) {
		return strings.Join(append([]string{host}, segments[:prefix]...), "/"), strings.Join(segments[prefix:], "/")
	}
	prefixLen := max(len(segments)-2, 0) // everything before OWNER/NAME
	base, path := split(prefixLen)
	r := &Repository{kind: kind}
	switch {
	case forge == "gitlab":
		if known[hostname] != "" {
			prefixLen = 0
		}
		for prefix := range min(prefixLen, maxPrefix) + 1 { // GitLab groups nest, so the URL does not show where the base path ends
			base, path := split(prefix)
			r.fallbacks = append(r.fallbacks, base+"/api/v4/projects/"+url.PathEscape(path))
		}
		r.api, r.fallbacks = r.fallbacks[0], r.fallbacks[1:]
	case forge == "gitea" || forge == "forgejo":
		r.api = base + "/api/v1/repos/" + path
	case known[hostname] == "github":
		r.api = "https://api." + hostname + "/repos/" + path
	default:
		r.api = base + "/api/v3/repos/" + path
	}
	return r, nil
}

// statusResponse is a commit status in an API response. It has the union of all forges' fields.
type statusResponse struct {
	Context     string `json:"context"`
	Name        string `json:"name"`   // GitLab's name for Context
	State       string `json:"state"`  // GitHub only
	Status      string `json:"status"` // all other forges
	Description string `json:"description"`
	URL         string `json:"target_url"`
	ID          int64  `json:"id"`
}

// Status returns the commit status that is currently posted under the name r.Name, or the zero
// value if there is none.
func (r *Repository) Status(ctx context.Context, commit string) (CommitState, error) {
	state, _, err := r.StatusWithURL(ctx, commit)
	return state, err
}

// StatusWithURL is like Status, and also returns the status's link.
func (r *Repository) StatusWithURL(ctx context.Context, commit string) (state CommitState, link string, err error) {
	seen, newest := 0, int64(-1)
	for page := 1; page <= maxPages; page++ {
		var statuses []statusResponse
		more := false
		req := request{method: http.MethodGet, path: fmt.Sprintf(r.kind.statuses, commit, pageSize, page), permission: r.kind.permission}
		err := r.send(ctx, req, func(resp *http.Response) error {
			data, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseSize))
			if err != nil {
				return err
			}
			statuses, err = decodeStatuses(data)
			seen += len(statuses)
			more = len(statuses) > 0 && (nextPageQuery(resp) != "" || seen < totalCount(resp))
			return err
		})
		if err != nil {
			return CommitState{}, "", hintMissingCommit(err, commit)
		}
		for _, s := range statuses {
			if strings.EqualFold(cmp.Or(s.Context, s.Name), r.Name) && s.ID > newest {
				state, link, newest = CommitState{State: r.state(cmp.Or(s.State, s.Status)), Text: s.Description}, s.URL, s.ID
			}
		}
		if !more || newest >= 0 && !r.kind.hasPipelines {
			break
		}
	}
	return state, link, nil
}

// decodeStatuses parses either a JSON array of statuses or an object with a "statuses" field.
func decodeStatuses(data []byte) (statuses []statusResponse, err error) {
	if bytes.HasPrefix(bytes.TrimSpace(data), []byte("[")) {
		return statuses, json.Unmarshal(data, &statuses)
	}
	var all struct {
		Statuses []statusResponse `json:"statuses"`
	}
	return all.Statuses, json.Unmarshal(data, &all)
}

func (r *Repository) state(text string) string {
	switch text {
	case "success":
		return Success
	case "failure", "failed", "error", "canceled":
		return Failure
	}
	return Pending
}

// Description returns text as one line that every forge accepts and returns unchanged. GitHub rejects
// characters beyond U+FFFF, such as most emoji, and PostgreSQL cannot store NUL.
func Description(text string) string {
	words := strings.FieldsFunc(text, func(r rune) bool {
		return r == ' ' || r > 0xFFFF || r == unicode.ReplacementChar || !unicode.IsPrint(r)
	})
	return shorten.Runes(strings.Join(words, " "), MaxStatusLength)
}

// StatusOptions are the optional parts of a commit status.
type StatusOptions struct {
	URL      string // of a page with details
	Canceled bool   // with Failure: the deployment was abandoned

	// Ref selects the pipeline on GitLab. Without it, GitLab takes the commit's newest pipeline, or else starts one
	// for any branch that has the commit.
	Ref string
}

// Set sets the commit's status for r.Name.
func (r *Repository) Set(ctx context.Context, commit string, status CommitState) error {
	return r.SetWith(ctx, commit, status, StatusOptions{})
}

// SetWith is Set with options. Any state may follow any other, but GitLab keeps the description of a
// status that stays pending.
func (r *Repository) SetWith(ctx context.Context, commit string, status CommitState, options StatusOptions) error {
	body := map[string]string{"state": status.State, "context": r.Name, "description": Description(status.Text)}
	switch {
	case status.State == Failure && options.Canceled:
		body["state"] = r.kind.canceled
	case status.State == Failure:
		body["state"] = r.kind.failure
	}
	if options.URL != "" {
		body["target_url"] = options.URL
	}
	if options.Ref != "" && r.kind.hasPipelines {
		body["ref"] = options.Ref
	}
	_, err := r.call(ctx, request{method: http.MethodPost, path: "/statuses/" + commit, permission: r.kind.permission, body: body})
	if errors.Is(err, errSameState) {
		return nil
	}
	return hintMissingCommit(err, commit)
}

// hintMissingCommit extends a 404 error with a hint that the forge may not have the commit. This
// happens, for example, if the forge is a mirror that lags behind.
func hintMissingCommit(err error, commit string) error {
	if _, is := errors.AsType[*notFoundError](err); is {
		return fmt.Errorf("%w, or the forge does not have commit %.8s", err, commit)
	}
	return err
}
