package forge

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
)

// pullPaths holds a forge's API paths for pull requests and their comments. The paths are format
// strings that take pull request numbers and comment IDs.
type pullPaths struct {
	list       string // lists open pull requests for a base branch, newest first
	get        string
	head       string // git ref of the head commit
	write      string // creates a comment (POST) or lists comments (GET)
	comments   string // query that lists comments oldest first; Gitea always returns all comments in that order
	comment    string // path for editing a comment; takes the pull request number, then the comment ID
	edit       string // HTTP method for editing a comment or a pull request
	permission string // required token permission
	proposals  proposalAPI
}

var (
	githubPulls = pullPaths{
		list: "/pulls?state=open&base=%s&per_page=%d", get: "/pulls/%d", head: "refs/pull/%d/head",
		write: "/issues/%d/comments", comments: "?per_page=50", comment: "/issues/comments/%[2]d", edit: http.MethodPatch,
		permission: "\"Pull requests: write\", or the scope repo", proposals: githubProposals,
	}
	gitlabPulls = pullPaths{
		list: "/merge_requests?state=opened&scope=all&target_branch=%s&per_page=%d", get: "/merge_requests/%d", head: "refs/merge-requests/%d/head",
		write: "/merge_requests/%d/notes", comments: "?sort=asc&order_by=created_at&per_page=50", comment: "/merge_requests/%d/notes/%d", edit: http.MethodPut,
		permission: "the role Reporter and the scope api", proposals: gitlabProposals,
	}
	giteaPulls = pullPaths{
		list: "/pulls?state=open&base_branch=%s&limit=%d", get: "/pulls/%d", head: "refs/pull/%d/head",
		write: "/issues/%d/comments", comment: "/issues/comments/%[2]d", edit: http.MethodPatch,
		permission: "the scopes read:repository and write:issue", proposals: giteaProposals,
	}
	forgejoPulls = giteaPulls.withListPath("/pulls?state=open&base=%s&limit=%d")
)

func (p pullPaths) withListPath(path string) pullPaths {
	p.list = path
	return p
}

// PullRequest is a pull request, or a merge request in GitLab's terms.
type PullRequest struct {
	Number int
	Commit string // head commit
	Ref    string // ref of Commit in this repository; also exists for forks
	Fork   bool   // the head is not a branch of this repository, so the author may lack push access
	Base   string // target branch
	Open   bool
	Merged bool
	Branch string // head branch
	Draft  bool
	Author string // user name
	Bot    bool   // the author is a bot

	labels string // one per line, so that the type stays comparable
}

// pullResponse is a pull request in an API response. It has the union of all forges' fields.
type pullResponse struct {
	Number int        `json:"number"`
	State  string     `json:"state"` // "open", or "opened" on GitLab
	Head   pullBranch `json:"head"`
	Base   pullBranch `json:"base"`
	Title  string     `json:"title"`
	Merged bool       `json:"merged"`
	Draft  *bool      `json:"draft"`
	Labels []label    `json:"labels"`
	User   account    `json:"user"`

	IID          int     `json:"iid"` // this and the following fields are GitLab's
	SHA          string  `json:"sha"`
	Author       account `json:"author"`
	SourceBranch string  `json:"source_branch"`
	TargetBranch string  `json:"target_branch"`
	Source       int64   `json:"source_project_id"` // null if the project was deleted
	Target       int64   `json:"target_project_id"`
}

// pullBranch is the head or base branch of a pull request.
type pullBranch struct {
	Ref  string `json:"ref"`
	SHA  string `json:"sha"`
	Repo struct {
		ID int64 `json:"id"`
	} `json:"repo"` // null if the repository was deleted
}

func (r *Repository) toPullRequest(p pullResponse) PullRequest {
	number := cmp.Or(p.Number, p.IID)
	// On Gitea, users with only read access can create a pull request with "git push origin
	// HEAD:refs/for/main". Gitea lists such a pull request as coming from this repository. It can
	// be recognized by its head branch, which starts with "refs/pull/".
	noBranch := strings.HasPrefix(p.Head.Ref, "refs/pull/")
	author := cmp.Or(p.User, p.Author)
	return PullRequest{
		Number: number, Commit: cmp.Or(p.Head.SHA, p.SHA), Ref: fmt.Sprintf(r.kind.pulls.head, number),
		Fork: noBranch || p.Head.Repo.ID != p.Base.Repo.ID || p.Source != p.Target,
		Base: cmp.Or(p.Base.Ref, p.TargetBranch), Open: strings.HasPrefix(p.State, "open"),
		Merged: p.Merged || p.State == "merged", Branch: cmp.Or(p.Head.Ref, p.SourceBranch),
		Draft: p.isDraft(), Author: author.name(), Bot: author.isBot(), labels: joinLabels(p.Labels),
	}
}

// PullRequests lists the open pull requests for a base branch, newest first. It holds at most the
// newest 1,000.
type PullRequests struct {
	All []PullRequest

	pages []page
}

type page struct {
	etag string
	all  []PullRequest
	next string // path of the next page
}

// PullRequests lists the open pull requests for a base branch. The pages of the previous result are
// revalidated with conditional requests. On GitHub, a request for an unchanged page does not count
// against the rate limit.
func (r *Repository) PullRequests(ctx context.Context, base string, previous PullRequests) (result PullRequests, err error) {
	path := fmt.Sprintf(r.kind.pulls.list, url.QueryEscape(base), pageSize)
	for number := 0; path != "" && number < maxPages; number++ {
		var cached, current page
		if number < len(previous.pages) {
			cached = previous.pages[number]
		}
		req := request{method: http.MethodGet, path: path, permission: r.kind.pulls.permission, etag: cached.etag}
		current.etag, current.next, err = readPage(ctx, r, req, func(p pullResponse) { current.all = append(current.all, r.toPullRequest(p)) })
		if errors.Is(err, errNotModified) {
			current = cached
		} else if err != nil {
			return PullRequests{}, fmt.Errorf("list pull requests: %w", err)
		}
		result.pages = append(result.pages, current)
		for _, pr := range current.all {
			if pr.Base == base { // older Gitea versions ignore the base filter
				result.All = append(result.All, pr)
			}
		}
		path = current.next
	}
	return result, nil
}

// PullRequest returns a single pull request, open or closed. It treats a 404 as a deleted pull
// request. A token without access also gets a 404, so the caller must first check the token by
// listing pull requests.
func (r *Repository) PullRequest(ctx context.Context, number int) (PullRequest, error) {
	var pr pullResponse
	err := r.send(ctx, request{method: http.MethodGet, path: fmt.Sprintf(r.kind.pulls.get, number), permission: r.kind.pulls.permission}, func(resp *http.Response) error {
		return json.NewDecoder(io.LimitReader(resp.Body, maxListSize)).Decode(&pr)
	})
	if _, notFound := errors.AsType[*notFoundError](err); notFound {
		return PullRequest{Number: number}, nil
	}
	if err != nil {
		return PullRequest{}, fmt.Errorf("read pull request %d: %w", number, err)
	}
	return r.toPullRequest(pr), nil
}
