package forge

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"

	"github.com/gitswarm/gitswarm/internal/util/shorten"
)

// Proposal is a pull request that gitswarm opens from a branch of the same repository.
type Proposal struct {
	Number       int
	Head, Base   string // branch names
	Title, Body  string
	URL          string // of its web page
	Commit       string // head commit
	Open, Merged bool
}

// proposalAPI holds a forge's names for creating and changing pull requests.
type proposalAPI struct {
	create           string // path
	head, base, body string // request fields
	state, closed    string // the request field and value that close a pull request
	permission       string
}

var (
	githubProposals = proposalAPI{"/pulls", "head", "base", "body", "state", "closed", `"Pull requests: write", or the scope repo`}
	giteaProposals  = proposalAPI{"/pulls", "head", "base", "body", "state", "closed", "the scope write:repository"}
	gitlabProposals = proposalAPI{
		"/merge_requests", "source_branch", "target_branch", "description", "state_event", "close", "the role Developer and the scope api",
	}
)

// maxTitleLength is the length of the longest title that every forge accepts, in characters.
const maxTitleLength = 255

// proposalResponse has the union of all forges' fields.
type proposalResponse struct {
	pullResponse
	Body    string `json:"body"`
	HTMLURL string `json:"html_url"`

	Description string `json:"description"` // this and the following fields are GitLab's
	WebURL      string `json:"web_url"`
}

func (r *Repository) toProposal(p proposalResponse) Proposal {
	pull := r.toPullRequest(p.pullResponse)
	return Proposal{
		Number: pull.Number, Head: pull.Branch, Base: pull.Base, Commit: pull.Commit,
		Title: p.Title, Body: cmp.Or(p.Body, p.Description), URL: cmp.Or(p.HTMLURL, p.WebURL),
		Open: pull.Open, Merged: pull.Merged,
	}
}

// OpenPullRequest opens a pull request with the Head, Base, Title and Body of p. Forges refuse a
// second open pull request for the same branches, so call FindPullRequest first.
func (r *Repository) OpenPullRequest(ctx context.Context, p Proposal) (Proposal, error) {
	api := r.kind.pulls.proposals
	fields := api.text(p.Title, p.Body)
	fields[api.head], fields[api.base] = p.Head, p.Base
	opened, err := r.callProposal(ctx, http.MethodPost, api.create, fields)
	if err != nil {
		return Proposal{}, fmt.Errorf("open a pull request for %s: %w", p.Head, err)
	}
	return opened, nil
}

// FindPullRequest returns the open pull request from one branch to another. It ignores forks, where
// anyone can create a branch of the same name.
func (r *Repository) FindPullRequest(ctx context.Context, head, base string) (match Proposal, found bool, err error) {
	path := fmt.Sprintf(r.kind.pulls.list, url.QueryEscape(base), pageSize)
	for page := 0; path != "" && page < maxPages && !found; page++ {
		req := request{method: http.MethodGet, path: path, permission: r.kind.pulls.proposals.permission}
		_, path, err = readPage(ctx, r, req, func(item proposalResponse) {
			if p := r.toProposal(item); p.Head == head && p.Base == base && !r.toPullRequest(item.pullResponse).Fork {
				match, found = p, true
			}
		})
		if err != nil {
			return Proposal{}, false, fmt.Errorf("list pull requests: %w", err)
		}
	}
	return match, found, nil
}

// Proposal returns a pull request in any state.
func (r *Repository) Proposal(ctx context.Context, number int) (Proposal, error) {
	p, err := r.callProposal(ctx, http.MethodGet, fmt.Sprintf(r.kind.pulls.get, number), nil)
	if err != nil {
		return Proposal{}, fmt.Errorf("read pull request %d: %w", number, err)
	}
	return p, nil
}

// EditPullRequest replaces the title and description of a pull request.
func (r *Repository) EditPullRequest(ctx context.Context, number int, title, body string) error {
	pulls := r.kind.pulls
	if _, err := r.callProposal(ctx, pulls.edit, fmt.Sprintf(pulls.get, number), pulls.proposals.text(title, body)); err != nil {
		return fmt.Errorf("edit pull request %d: %w", number, err)
	}
	return nil
}

// ClosePullRequest closes a pull request without merging it. Its branch remains.
func (r *Repository) ClosePullRequest(ctx context.Context, number int) error {
	pulls := r.kind.pulls
	fields := map[string]string{pulls.proposals.state: pulls.proposals.closed}
	if _, err := r.callProposal(ctx, pulls.edit, fmt.Sprintf(pulls.get, number), fields); err != nil {
		return fmt.Errorf("close pull request %d: %w", number, err)
	}
	return nil
}

func (a proposalAPI) text(title, body string) map[string]string {
	return map[string]string{"title": fmt.Sprintf("%.*s", maxTitleLength, title), a.body: shorten.Runes(body, MaxCommentSize)}
}

func (r *Repository) callProposal(ctx context.Context, method, path string, body any) (Proposal, error) {
	data, err := r.call(ctx, request{method: method, path: path, body: body, permission: r.kind.pulls.proposals.permission})
	if err != nil {
		return Proposal{}, err
	}
	var response proposalResponse
	if err := json.Unmarshal(data, &response); err != nil {
		return Proposal{}, fmt.Errorf("decode response: %w", err)
	}
	return r.toProposal(response), nil
}
