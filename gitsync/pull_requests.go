package gitsync

import (
	"cmp"

	"go.yaml.in/yaml/v4"

	"github.com/gitswarm/gitswarm/internal/pullfilter"
)

// OnPullRequest is the pull_requests section of gitswarm.yaml. It selects what the cluster does
// automatically for each open pull request.
type OnPullRequest struct {
	Comment bool // post the plan as a comment
	Preview bool // deploy a preview environment alongside production
	Forge   string
	Token   string // see CommitStatus, which supplies the defaults for Forge and Token

	Filter *pullfilter.Filter // of the pull requests that get a preview; nil for all

	line int
}

// FindPullRequests returns the pull_requests section of a source's gitswarm.yaml, or nil if there
// is none.
func FindPullRequests(tree Files, s Search) (*OnPullRequest, error) {
	all, err := listingOf(tree, s)
	if err != nil || all.pullRequests == nil {
		return nil, err
	}
	found := *all.pullRequests
	if status := all.commitStatus; status != nil {
		found.Forge, found.Token = cmp.Or(found.Forge, status.Forge), cmp.Or(found.Token, status.Token)
	}
	return &found, nil
}

func (r *listingParser) pullRequests(node *yaml.Node) *OnPullRequest {
	p, filterLine := OnPullRequest{line: node.Line}, 0
	r.mapping(node, "pull_requests", map[string]func(*yaml.Node){
		"comment": func(node *yaml.Node) { p.Comment = r.boolean(node, "comment") },
		"preview": func(node *yaml.Node) { p.Preview = r.boolean(node, "preview") },
		"forge":   func(node *yaml.Node) { p.Forge = r.forge(node) },
		"token":   func(node *yaml.Node) { p.Token = r.scalar(node, "token") },
		"filter":  func(node *yaml.Node) { p.Filter, filterLine = r.pullFilter(node), node.Line },
	})
	if !p.Comment && !p.Preview && len(r.findings) == 0 {
		r.reject(node.Line, "pull_requests", "pull_requests enables nothing: set `comment: true`, `preview: true` or both")
	}
	if p.Filter != nil && !p.Preview && len(r.findings) == 0 {
		r.reject(filterLine, "filter", "filter only selects automatic previews: set `preview: true`, or remove it")
	}
	return &p
}

func (r *listingParser) pullFilter(node *yaml.Node) *pullfilter.Filter {
	filter := new(pullfilter.Filter)
	r.sequence(node, "filter", func(item *yaml.Node) {
		condition, err := pullfilter.Parse(item.Value)
		switch {
		case item.Kind != yaml.ScalarNode:
			r.reject(item.Line, "filter", "a filter must be a string such as label:preview, without a space after the colon")
		case err != nil:
			r.reject(item.Line, "filter", "invalid filter %q: %v", plain(item.Value, 80), err)
		}
		filter.Conditions = append(filter.Conditions, condition)
	})
	return filter
}
