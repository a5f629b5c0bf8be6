// Package reviews decides what to do for a source's pull requests. It decides which pull requests
// get a comment, what the comment contains besides the plan, which commit status the head gets, and
// which previews to start or remove. A preview is removed when its pull request is closed.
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

	"github.com/gitswarm/gitswarm/internal/previewenv"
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
	Source  swarm.SourceID // set if suggested commands must name it, because the cluster has others

	Ended   []PullRequest // those of Done that are not in Open, as far as the forge can still be told
	Context string        // name of the commit statuses; empty while an older manager could not store their progress
	Public  bool          // the repository is known not to be private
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

	Excluded    string    // why the filter denies it an automatic preview; empty if it matches
	NoRollback  bool      // it has NoRollbackLabel
	PlanFailed  bool      // at Unplanned; otherwise the forge has rejected the comment
	Unblocked   bool      // something has changed that may have caused the refusal, such as the number of previews
	StatusRetry time.Time // earliest next attempt after the forge has rejected a status
	Ending      Ending    // set in State.Ended
}

// Running is one of the source's previews.
type Running struct {
	Name   string
	Commit string // that it was requested to run
	State  previewenv.State
	Until  time.Time
	URLs   []string
	Login  bool   // the preview is password protected
	Link   string // logs a visitor in, so it is only set in a private repository

	Data      previewenv.Data
	Untrusted bool                 // see previewenv.Request
	Rehearsal previewenv.Rehearsal // of Commit

	// Deprecated: These flags only count if State is zero.
	Healthy, Down, Idle, Building bool
	// Deprecated: It only counts if State is zero.
	BuildFailed swarm.StackName
}

func (r *Running) hasCommit(commit string) bool { return r != nil && r.Commit == commit }

// Act is the kind of action to take for a pull request.
type Act string

// Action kinds, in order of precedence.
const (
	End     Act = "end"     // remove the preview; with Action.Over, also delete the record
	Start   Act = "start"   // start the preview or update it in place
	Revoke  Act = "revoke"  // revoke the preview's share links
	Record  Act = "record"  // only store Action.After
	Cancel  Act = "cancel"  // post Action.Status if the commit's status is pending
	Report  Act = "report"  // post Action.Status
	Comment Act = "comment" // post or edit the plan comment
	Amend   Act = "amend"   // edit the comment's text after the plan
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
	Status Status
	After  swarm.Review // to store once the action has succeeded; Start, Comment and Amend add their results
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
	var cleanup, actions []Action
	if !s.Comment && !s.Preview {
		s.Open = nil
	}
	for _, review := range s.Done {
		if slices.ContainsFunc(s.Open, func(p PullRequest) bool { return p.Number == review.Number }) {
			continue
		}
		if action, due := s.closingAction(review); due && action.Act == End {
			cleanup = append(cleanup, action)
		} else if due {
			actions = append(actions, action)
		}
	}
	for _, pr := range s.Open {
		if action, due := s.nextAction(pr); due {
			actions = append(actions, action)
		}
	}
	slices.SortStableFunc(actions, func(a, b Action) int { return slices.Compare(a.priority(), b.priority()) })
	return append(cleanup, actions...)
}

// priority orders actions. What frees a place or protects a preview comes first. New commits are next, because
// their authors are waiting. Comments are last, because planning is slow.
func (d Action) priority() []int {
	switch {
	case d.Act == End || d.Act == Revoke:
		return []int{0}
	case d.Act == Start && d.Before.Preview == d.For.Commit: // a free place goes to the oldest pull request
		return []int{1, d.For.Number}
	case d.For.New && d.Act != Comment:
		return []int{2}
	case d.For.New:
		return []int{3}
	case d.Act != Comment:
		return []int{4}
	}
	return []int{5}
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
	review, preview := s.review(p.Number), s.preview(p.Number)
	action := Action{For: p, Before: review, After: review}
	switch {
	case review.Preview != "" && (!s.Preview || p.Excluded != ""):
		return endPreview(action, preview != nil), true
	case review.Shared && s.Public && preview != nil:
		return revoke(action), true
	case s.isAutomatic(p) && s.needsDeploy(p, review, preview):
		action.Act, action.After.Preview, action.After.Declined = Start, p.Commit, ""
		return action, true
	}
	if s.Context != "" {
		if action.After = s.observe(p, review, preview); action.After != review {
			action.Act = Record
			return action, true
		}
		if report, due := s.report(action); due && !s.Now.Before(p.StatusRetry) {
			return report, true
		}
	}
	action.Act, action.Text = Comment, s.previewText(p, review, preview)
	action.About = Sum(p.Base, p.Commit, action.Text)
	waits := action.Before.About == Waiting(action.About)
	switch {
	case !s.Comment, action.About == action.Before.About:
		return action, false
	case s.Now.Sub(p.Unplanned) < TryAgain: // the previous plan stays, but the state of the preview must not
		action.Act, action.About = Amend, Sum(action.Text)
		return action, p.PlanFailed && review.Comment != 0 && action.About != review.About
	}
	return action, !waits || s.Now.Sub(p.Waits) >= TryAgain
}

// isAutomatic reports whether the cluster starts the pull request's preview, rather than CI or a user.
func (s State) isAutomatic(p PullRequest) bool { return s.Preview && !p.Fork && p.Excluded == "" }

// endPreview returns the action that gives up an automatic preview. It starts again if the pull request qualifies again.
func endPreview(action Action, runs bool) Action {
	action.Act, action.Runs = End, runs
	action.After.Preview, action.After.Refused, action.After.Last = "", "", swarm.ReviewPreview{}
	return action
}

func revoke(action Action) Action {
	action.Act, action.After.Shared = Revoke, false
	return action
}

// observe returns the review with what must be remembered of the preview. A share link is recorded before it is posted.
func (s State) observe(p PullRequest, review swarm.Review, preview *Running) swarm.Review {
	if preview == nil {
		if last := review.Last; last.Expires != 0 {
			review.Last = swarm.ReviewPreview{Commit: last.Commit, Expired: s.Now.Unix() >= last.Expires}
		}
		review.Shared = false
		return review
	}
	if preview.Commit == p.Commit {
		review.Refused, review.Declined = "", ""
	}
	if preview.Commit == p.Commit && s.isAutomatic(p) { // even if CI was faster, it is not started again once it is gone
		review.Preview = p.Commit
	}
	last, stage := review.Last, preview.stage()
	review.Last = swarm.ReviewPreview{Commit: preview.Commit, Expires: preview.Until.Unix()}
	if pendingTimeout(stage) > 0 {
		review.Last.Phase, review.Last.Since = stage, s.Now.Unix()
		if last.Commit == preview.Commit && last.Phase == stage {
			review.Last.Since = last.Since
		}
	}
	review.Shared = review.Shared || preview.Link != ""
	return review
}

// Waiting marks a swarm.Review.About value to show that the comment's plan is incomplete and must
// be recomputed later.
func Waiting(about string) string { return "waits " + about }

// needsDeploy reports whether the pull request's head commit must be deployed to its preview. An
// expired preview is not restarted until there is a new commit.
func (s State) needsDeploy(p PullRequest, review swarm.Review, preview *Running) bool {
	switch {
	case preview.hasCommit(p.Commit):
		return false
	case review.Preview != p.Commit:
		return true
	}
	return review.Refused != "" && review.Refused != Unchanged && (p.Unblocked || s.Now.Sub(p.Refused) >= TryAgain)
}

func (s State) review(number int) swarm.Review {
	if i := slices.IndexFunc(s.Done, func(r swarm.Review) bool { return r.Number == number }); i >= 0 {
		return s.Done[i]
	}
	return swarm.Review{Number: number}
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
