// Package reviews decides what to do for a source's pull requests. It decides which pull requests
// get a comment, what the comment contains besides the plan, and which previews to start or remove.
// A preview is removed when its pull request is closed.
//
// Package feedback executes the actions. The actions already taken are part of the input, so a new
// leader does not repeat them.
package reviews

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// TryAgain is the delay before a failed action for a pull request is retried. A typical cause is a
// preview image that has not been built yet.
const TryAgain = 5 * time.Minute

// Unchanged is the value of swarm.Review.Refused for a commit that needs no preview.
const Unchanged = "it changes no stack"

// State is a snapshot of one source's pull requests and previews.
type State struct {
	Now     time.Time
	Comment bool // comments are enabled in gitswarm.yaml
	Preview bool // previews are enabled in gitswarm.yaml
	Open    []PullRequest
	Done    []swarm.Review
	Running []Running
	Source  swarm.SourceID // set if suggested commands must name it, because another source has the same repository
}

// A PullRequest is an open pull request.
type PullRequest struct {
	Number    int
	Commit    string    // head commit
	Base      string    // latest commit of the tracked branch, ignoring commits that do not affect the plan
	New       bool      // this leader has not planned Commit yet
	Fork      bool      // the author may be untrusted
	Unplanned time.Time // when planning last failed; zero if it has not
	Waits     time.Time // when this leader found the plan waiting, e.g. for an image; zero if it is not waiting
	Refused   time.Time // when the preview last failed to start; zero if this leader has not tried
}

// Running is the state of one of the source's previews.
type Running struct {
	Name    string
	Commit  string
	URLs    []string
	Login   bool // the preview is password protected
	Healthy bool
	Down    bool
	Idle    bool // stopped until the next request

	Building    bool            // Commit is waiting for its images
	BuildFailed swarm.StackName // a stack whose build has failed
}

// Act is the kind of action to take for a pull request.
type Act string

// Action kinds, in order of precedence.
const (
	End     Act = "end"     // remove the preview; if the pull request is closed, also delete its record
	Start   Act = "start"   // start the preview or update it in place
	Comment Act = "comment" // post or edit the plan comment
)

// An Action is an action to take for one pull request.
type Action struct {
	Act    Act
	For    PullRequest
	Over   bool         // the pull request is closed, or both comments and previews are disabled
	Runs   bool         // there is a preview to remove
	Before swarm.Review // recorded state of the pull request; zero if nothing was done yet
	About  string       // hash of the base, commit and text; stored in Review.About once the comment is posted
	Text   string       // comment text that follows the plan
}

// Name returns a key for the action. The key is unique among the actions that one call to Next
// returns.
func (d Action) Name() string { return fmt.Sprintf("%s %d", d.Act, d.For.Number) }

// PreviewName returns the name of a pull request's preview.
func PreviewName(number int) string { return fmt.Sprintf("pr-%d", number) }

// Next returns the actions that are due, at most one per pull request. Cleanup comes first.
//   - Pull request closed or merged: its preview is removed.
//   - Pull request opened or updated: its preview is deployed and its comment is written.
func (s State) Next() []Action {
	var actions []Action
	for _, review := range s.Done {
		open := slices.ContainsFunc(s.Open, func(p PullRequest) bool { return p.Number == review.Number })
		if !open || !s.Comment && !s.Preview {
			runs := s.preview(review.Number) != nil && (s.Preview || review.Preview != "") // otherwise the preview is managed by CI or a user
			actions = append(actions, Action{Act: End, For: PullRequest{Number: review.Number}, Over: true, Runs: runs, Before: review})
		}
	}
	if !s.Comment && !s.Preview {
		return actions
	}
	open := slices.Clone(s.Open)
	slices.SortStableFunc(open, func(a, b PullRequest) int { // new commits first: their authors are waiting
		switch {
		case a.New == b.New:
			return 0
		case a.New:
			return -1
		}
		return 1
	})
	for _, pr := range open {
		if action, due := s.nextAction(pr); due {
			actions = append(actions, action)
		}
	}
	return actions
}

// Concerns reports whether any of the changed files affects a plan. The needs argument lists the
// paths that the plan depends on. A path that ends in "/" includes everything under it.
func Concerns(changed, needs []string) bool {
	return slices.ContainsFunc(needs, func(need string) bool {
		need = strings.TrimSuffix(need, "/")
		return need == "" || slices.ContainsFunc(changed, func(file string) bool {
			return file == need || strings.HasPrefix(file, need+"/") || strings.HasPrefix(need, file+"/")
		})
	})
}

func (s State) nextAction(p PullRequest) (Action, bool) {
	action := Action{For: p, Before: swarm.Review{Number: p.Number}}
	if i := slices.IndexFunc(s.Done, func(r swarm.Review) bool { return r.Number == p.Number }); i >= 0 {
		action.Before = s.Done[i]
	}
	preview := s.preview(p.Number)
	switch {
	case !s.Preview && action.Before.Preview != "":
		action.Act, action.Runs = End, preview != nil
		return action, true
	case s.Preview && !p.Fork && s.needsDeploy(p, action.Before, preview):
		action.Act = Start
		return action, true
	}
	action.Act, action.Text = Comment, s.previewText(p, action.Before, preview)
	action.About = Sum(p.Base, p.Commit, action.Text)
	waits := action.Before.About == Waiting(action.About)
	switch {
	case !s.Comment, action.About == action.Before.About, s.Now.Sub(p.Unplanned) < TryAgain:
		return action, false
	}
	return action, !waits || s.Now.Sub(p.Waits) >= TryAgain
}

// Waiting marks a swarm.Review.About value to show that the comment's plan is incomplete and must
// be recomputed later.
func Waiting(about string) string { return "waits " + about }

// needsDeploy reports whether the pull request's head commit must be deployed to its preview. An
// expired preview is not restarted until there is a new commit.
func (s State) needsDeploy(p PullRequest, review swarm.Review, preview *Running) bool {
	switch {
	case preview != nil && preview.Commit == p.Commit:
		return false
	case review.Preview != p.Commit:
		return true
	}
	return review.Refused != "" && review.Refused != Unchanged && s.Now.Sub(p.Refused) >= TryAgain
}

func (s State) preview(number int) *Running {
	i := slices.IndexFunc(s.Running, func(r Running) bool { return r.Name == PreviewName(number) })
	if i < 0 {
		return nil
	}
	return &s.Running[i]
}

// Sum returns a short hash of texts.
func Sum(texts ...string) string {
	sum := sha256.New()
	for _, text := range texts {
		fmt.Fprintf(sum, "%d %s", len(text), text)
	}
	return hex.EncodeToString(sum.Sum(nil)[:12])
}
