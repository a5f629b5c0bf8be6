package reviews

import (
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// An Ending says why a pull request is no longer handled. It is part of the comment and the status.
type Ending string

// The endings.
const (
	Closed     Ending = "pull request was closed"
	Merged     Ending = "pull request was merged"
	Retargeted Ending = "pull request now targets another branch"
	Disabled   Ending = "pull request is no longer watched"
)

// closingAction returns the next step for a pull request that is no longer handled. The preview is removed
// first, so that it does not depend on the forge. The record is deleted last.
func (s State) closingAction(review swarm.Review) (_ Action, due bool) {
	p := PullRequest{Number: review.Number}
	if i := slices.IndexFunc(s.Ended, func(p PullRequest) bool { return p.Number == review.Number }); i >= 0 {
		p = s.Ended[i]
	}
	action, preview := Action{For: p, Before: review, After: review}, s.preview(p.Number)
	managed := preview != nil && (s.Preview || review.Preview != "") // otherwise by CI or a user
	switch {
	case preview != nil && !managed && review.Shared: // nobody will watch the repository's visibility any more
		return revoke(action), true
	case p.Ending == "":
		action.Act, action.Over, action.Runs = End, true, managed
		return action, true
	case managed || review.Preview != "":
		return endPreview(action, managed), true
	}

	pending := review.Status.State == Pending
	if pending && !s.Now.Before(p.StatusRetry) {
		return s.cancel(action, "canceled, because the "+string(p.Ending)), true
	}
	action.Act, action.Text = Amend, s.closingText(p, review, preview)
	action.About = Sum(action.Text)
	if review.Comment != 0 && action.About != review.About {
		return action, s.Now.Sub(p.Unplanned) >= TryAgain
	}
	awaitsRemoval := preview != nil && review.Comment != 0 && p.Ending != Disabled // to update the comment once more
	action.Act, action.Over, action.Text = End, true, ""
	return action, !pending && !awaitsRemoval
}

func (s State) closingText(p PullRequest, review swarm.Review, preview *Running) string {
	text := "**This " + string(p.Ending) + ".**"
	switch {
	case preview != nil:
		text += " Its preview runs until it expires or you run " + s.command("rm", preview.Name) + "."
	case s.Preview || review.Last.Commit != "":
		text += " It has no preview any more."
	}
	return text + "\n"
}
