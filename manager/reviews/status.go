package reviews

import (
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// The states of a Status.
const (
	Pending  = "pending"
	Success  = "success"
	Failure  = "failure"
	Canceled = "canceled" // there is no result, and none will come without a new request
)

// A Status is the commit status of a preview.
type Status struct {
	Commit string
	State  string
	Text   string
	URL    string
}

// report returns the action that brings the commit statuses of an open pull request up to date.
func (s State) report(action Action) (_ Action, due bool) {
	p, posted := action.For, action.Before.Status
	status := s.status(p, action.Before)
	switch {
	case posted.State == Pending && posted.Commit != p.Commit:
		return s.cancel(action, "superseded by "+short(p.Commit)), true
	case posted.State == Pending && status.State == "":
		return s.cancel(action, "canceled, because automatic previews were turned off"), true
	}
	sum := Sum(s.Context, status.Commit, status.State, status.Text, status.URL)
	action.Act, action.Status = Report, status
	action.After.Status = swarm.ReviewStatus{Commit: p.Commit, State: status.State, Sum: sum}
	return action, status.State != "" && sum != posted.Sum
}

// cancel returns the action that ends a pending status whose result will never be known.
func (s State) cancel(action Action, text string) Action {
	commit := action.Before.Status.Commit
	action.Act, action.After.Status = Cancel, swarm.ReviewStatus{}
	action.Status = Status{Commit: commit, State: Canceled, Text: PreviewName(action.For.Number) + ": " + text}
	if slices.ContainsFunc(s.Open, func(p PullRequest) bool {
		return p.Commit == commit && p.Number != action.For.Number && s.status(p, s.review(p.Number)).State != ""
	}) {
		action.Act = Record // the status is now that of the other pull request
	}
	return action
}

// status returns the status of a pull request's head commit. Several pull requests may have that commit, but it has
// only one status. A draft or a fork must not overwrite the result of a real preview.
func (s State) status(p PullRequest, review swarm.Review) Status {
	for _, other := range s.Open {
		if other.Commit == p.Commit && s.outranks(other, p) {
			p, review = other, s.review(other.Number)
		}
	}
	result := s.result(p, review)
	status := Status{Commit: p.Commit, State: result.state, Text: PreviewName(p.Number) + ": " + result.summary}
	if preview := s.preview(p.Number); preview.hasCommit(p.Commit) && preview.Link != "" {
		status.URL = preview.Link
	} else if preview.hasCommit(p.Commit) && len(preview.URLs) > 0 {
		status.URL = preview.URLs[0]
	}
	return status
}

func (s State) outranks(a, b PullRequest) bool {
	rank := func(p PullRequest) int {
		return slices.Index([]bool{s.preview(p.Number).hasCommit(p.Commit), s.isAutomatic(p), p.Excluded == "", true}, true)
	}
	return rank(a) < rank(b) || rank(a) == rank(b) && a.Number < b.Number
}

func short(commit string) string { return commit[:min(len(commit), 7)] }
