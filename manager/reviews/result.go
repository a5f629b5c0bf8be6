package reviews

import (
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/internal/util/prose"
	"github.com/gitswarm/gitswarm/swarm"
)

// A result is what has become of the preview of a pull request's head commit. The comment and the commit status
// both present it. Anyone who can read the repository sees them, so it never quotes a container's output.
type result struct {
	state    string // of the commit status; empty if the commit gets none
	summary  string // for the commit status
	headline string // Markdown for the comment
}

func (s State) result(p PullRequest, review swarm.Review) result {
	preview := s.preview(p.Number)
	refused := review.Refused != "" && (review.Preview == p.Commit || review.Declined == p.Commit)
	switch {
	case preview.hasCommit(p.Commit):
		return s.deployment(p, *preview, review)
	case s.Preview && p.Excluded != "":
		return notNeeded(p.Excluded)
	case refused && review.Refused == Unchanged:
		return notNeeded(Unchanged)
	case refused && review.Declined == p.Commit:
		return result{
			Failure, "refused; see the output of `gitswarm preview apply`",
			"**The preview could not start.** The job or person that requested it was told why.",
		}
	case refused:
		return result{
			Failure, "refused; " + s.whereToLook(),
			"**The preview could not start** and will be retried:\n\n" + codeBlock(review.Refused),
		}
	case preview == nil && (review.Last.Commit == p.Commit || review.Preview == p.Commit):
		return s.absence(p, review)
	case s.Preview && p.Fork:
		return result{
			Canceled, "not started for a fork; review the commit, then run `gitswarm preview apply`",
			"No preview was started because this pull request is not from a branch of this repository. " +
				"To start one, review this commit and run " + s.applyCommand(p) + ".",
		}
	case preview != nil && (s.Preview || review.Status.Commit == p.Commit):
		return result{Canceled, "the preview was replaced with another commit", "**The preview is out of date.**"}
	case preview != nil: // only CI knows whether it will request this commit, so a pending status might never end
		return result{headline: "**The preview is out of date.**"}
	}
	return result{}
}

// Decline returns the review of an open pull request after a client's request for its head has failed, or has found
// no changed stack. The request does not count if the cluster makes its own, or if the preview has the commit already.
func (s State) Decline(number int, unchanged bool) (review swarm.Review, changed bool) {
	i := slices.IndexFunc(s.Open, func(p PullRequest) bool { return p.Number == number })
	if i < 0 || s.Context == "" || s.isAutomatic(s.Open[i]) || s.preview(number).hasCommit(s.Open[i].Commit) {
		return review, false
	}
	review = s.review(number)
	review.Declined, review.Refused = s.Open[i].Commit, "it was refused"
	if unchanged {
		review.Refused = Unchanged
	}
	return review, review != s.review(number)
}

func notNeeded(reason string) result {
	return result{Success, "not needed, because " + reason, "No preview is needed, because " + reason + "."}
}

// whereToLook refers to the reason for a refusal, which is too long for a status.
func (s State) whereToLook() string {
	if s.Comment {
		return "see the comment"
	}
	return "run `gitswarm preview apply` to see why"
}

// pendingTimeout returns how long a stage may last before its status fails, or zero if it is not pending. A preview
// waits indefinitely for a node with capacity, but a required check must end. The status recovers if the preview does.
func pendingTimeout(stage string) time.Duration {
	return map[string]time.Duration{
		string(previewenv.Building): time.Hour, string(previewenv.Starting): 15 * time.Minute,
		loadingData: 3 * time.Hour, rehearsing: 3 * time.Hour,
	}[stage]
}

// deployment returns the result of a commit that the preview was requested to run.
func (s State) deployment(p PullRequest, preview Running, review swarm.Review) result {
	state, stage := preview.state(), preview.stage()
	timeout := pendingTimeout(stage)
	switch last := review.Last; {
	case last.Commit == preview.Commit && last.Phase == stage && s.Now.Sub(time.Unix(last.Since, 0)) > timeout:
		delay := fmt.Sprintf("still %s after %.0f minutes", stage, timeout.Minutes())
		return result{Failure, delay, "**The preview is " + delay + ".** Run " + s.command("inspect", preview.Name) + " for details."}
	case state.Cause == previewenv.NoData:
		return failedLoad(preview.Data, state.Why)
	case stage == loadingData:
		return result{Pending, loadingData, "**The preview's data is being loaded.**"}
	case state.Phase == previewenv.Building:
		return result{Pending, "building", "**The preview is being built.**"}
	}
	return preview.withRehearsal(p, s.rollout(preview, review))
}

// failedLoad returns the result of a preview whose data could not be loaded.
func failedLoad(data previewenv.Data, why string) result {
	const inspect = "; run `gitswarm preview inspect` to see why"
	var kept []string
	for _, v := range data.In(previewenv.LoadFailed) {
		if v.KeepsData {
			kept = append(kept, code(v.ID.Shown()))
		}
	}
	if len(kept) == 0 {
		return result{Failure, "has no data" + inspect, "**The preview has no data:**\n\n" + codeBlock(why)}
	}
	return result{
		Failure, "its reset failed" + inspect,
		"**The preview's reset failed** and will be retried. The earlier data remains in " + prose.List(kept, maxRows) + ":\n\n" + codeBlock(why),
	}
}

// rollout returns the result of a preview that has its images and data.
func (s State) rollout(preview Running, review swarm.Review) result {
	state, inspect := preview.state(), " Run "+s.command("inspect", preview.Name)+" for details."
	serves := state.Serving.Commit() == preview.Commit
	switch {
	case state.Phase == previewenv.Starting && serves && review.Status.Commit == preview.Commit && review.Status.State == Success:
		return result{Success, "deployed", "**The preview is starting.**"} // it is waking up
	case state.Phase == previewenv.Starting:
		return result{Pending, "starting", "**The preview is starting.**"}
	case state.Phase == previewenv.Stopped:
		return result{Failure, "stopped", "**The preview is stopped.**" + inspect}
	case state.Phase == previewenv.Healthy && serves:
		return result{Success, "deployed", "**The preview is running.**"}
	case state.Phase == previewenv.Idle && serves:
		return result{Success, "deployed", "**The preview is idle.** It starts when you open it."}
	case state.Cause == changelog.BuildFailed:
		return result{
			Failure, "the build failed",
			"**The preview's build failed.** Run `gitswarm logs --build " + string(state.Stack) + "` for details.",
		}
	case state.Cause == changelog.Down:
		return result{Failure, "deployed, but now down", "**The preview is down.**" + inspect}
	}
	return result{Failure, "failed or was rolled back", "**The preview failed.**" + inspect}
}

// absence returns the result of a commit whose preview is gone. A success stands, because a pull
// request may wait for its review for longer than a preview lives.
func (s State) absence(p PullRequest, review swarm.Review) result {
	fate, headline := "expired", "**The preview has expired.**"
	if review.Last.Commit == p.Commit && !review.Last.Expired {
		fate, headline = "been removed", "**The preview was removed.**"
	}
	if s.isAutomatic(p) {
		headline += " To start it again, push a new commit or run " + s.applyCommand(p) + "."
	} else { // the original request may have had images or variables
		headline += " To start it again, repeat the job or command that started it."
	}
	if review.Status.Commit == p.Commit && review.Status.State == Success {
		return result{Success, "deployed, and has since " + fate, headline}
	}
	return result{Canceled, "has " + fate + " without a working deployment; push a commit or run `gitswarm preview apply`", headline}
}

func (s State) applyCommand(p PullRequest) string {
	return s.command("apply", fmt.Sprintf("--name %s --ref %s", PreviewName(p.Number), p.Commit))
}

// command returns a subcommand of `gitswarm preview` as Markdown.
func (s State) command(verb, arguments string) string {
	if s.Source != "" {
		arguments += " --source " + string(s.Source)
	}
	return "`gitswarm preview " + verb + " " + arguments + "`"
}
