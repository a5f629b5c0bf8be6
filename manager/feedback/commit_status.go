package feedback

import (
	"context"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/manager/forge"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const detailsHint = "; run `gitswarm status` for details"

// A commitStatus is what the forge should show for a commit.
type commitStatus struct {
	forge.StatusOptions
	state string
	plain string // quotes nothing, so that it can replace a description that the forge rejects
	text  string // the description
	open  bool   // it may still change without a new change
}

// statusOf presents the result of a commit.
func (p *statusPass) statusOf(ctx context.Context, result changelog.Change) commitStatus {
	view, state := p.view, result.State()
	reasons := p.config.Reasons // they can quote container output, so they are optional
	s := commitStatus{state: forge.Failure, open: !state.Outcome.Final()}
	var summary, details string
	id := result.ID
	switch part := decisivePart(result); {
	case result.Refusal != "":
		summary, details = "the commit was refused", explanation(state, reasons)
	case part == nil:
		s.state = forge.Success
		summary, s.open = unchangedText(view, result)
	case part.State.Outcome.Failure():
		id = changelog.AttemptOf(view, result, part)
		summary, details = failureText(view, part, reasons)
	case stillFailing(view, result) != "":
		summary, details = string(stillFailing(view, result))+" was deployed, but its requests still fail", detailsHint
	case s.open:
		s.state = forge.Pending
		summary, details = pendingText(view, part, reasons)
	case state.Outcome == changelog.Superseded:
		summary, s.Canceled = supersededText(view, part), true
	default:
		s.state = forge.Success
		summary, details = successText(result), evidence(analysesOf(view, result.Parts...), false)
		if p.shows(result.Revision.Commit(), s.described(id, summary, details)) {
			break // success is final, but a commit that is deployed again must earn it again
		}
		if short := p.shortage(ctx, result); short.summary != "" {
			s.state, summary, details, s.open = forge.Failure, short.summary, detailsHint, short.open
			if p.poll = p.poll || short.open; short.pending {
				s.state = forge.Pending
			}
		}
	}
	s = s.described(id, summary, details)
	if cluster, _ := view.Cluster(); cluster.Settings.API.Domain != "" {
		s.URL = "https://" + cluster.Settings.API.Domain + changelog.PagePath(id)
	}
	return s
}

func (s commitStatus) described(id changelog.ID, summary, details string) commitStatus {
	s.plain = id.String() + ": " + summary // first, where truncation spares it
	s.text = s.plain + details
	return s
}

// states returns the status as the forge stores it, with the full description and with the plain one.
func (s commitStatus) states() (full, plain forge.CommitState) {
	return forge.CommitState{State: s.state, Text: forge.Description(s.text)}, forge.CommitState{State: s.state, Text: forge.Description(s.plain)}
}

// decisivePart returns the part that failed first, or else the one that has the state of the whole change.
func decisivePart(result changelog.Change) *changelog.Part {
	failed := slices.DeleteFunc(slices.Clone(result.Parts), func(p *changelog.Part) bool { return !p.State.Outcome.Failure() })
	if len(failed) > 0 {
		return slices.MinFunc(failed, func(a, b *changelog.Part) int { return a.Ended.Compare(b.Ended) })
	}
	outcome := result.State().Outcome
	for _, part := range result.Parts {
		if part.State.Outcome == outcome {
			return part
		}
	}
	return nil
}

// stillFailing returns a stack whose rollout was not rolled back only because its errors are older, or "".
func stillFailing(view *store.View, result changelog.Change) swarm.StackName {
	failing := func(v swarm.Verification) bool { return !v.FailingSince.IsZero() }
	for _, part := range result.Parts {
		if stack, _ := view.Stack(part.Stack); runs(stack, part) && slices.ContainsFunc(stack.Rollout.Verifications, failing) {
			return part.Stack
		}
	}
	return ""
}

// runs reports whether a stack's newest rollout has deployed a part.
func runs(stack swarm.StackRecord, part *changelog.Part) bool {
	alreadyRan := part.State.Cause == changelog.Unchanged && stack.Rollout.To.Content == part.To.Content
	return (stack.Rollout.ID == part.Rollout || alreadyRan) && stack.Rollout.Phase == swarm.PhaseHealthy
}

func explanation(state changelog.State, reasons bool) string {
	if reasons && state.Reason != "" {
		return ": " + state.Reason
	}
	return detailsHint
}

func failureText(view *store.View, part *changelog.Part, reasons bool) (summary, details string) {
	name, details := string(part.Stack), explanation(part.State, reasons)
	if !reasons { // a reason includes both
		details = failedStep(view, part) + evidence(analysesOf(view, part), true) + details
	}
	switch {
	case part.State.Cause == changelog.BuildFailed:
		return "build of " + name + " failed", details
	case part.State.Cause == changelog.Refused:
		return name + " was refused", details
	case part.State.Cause == changelog.Quarantined:
		return name + " has failed with this content before", details
	case part.State.Outcome == changelog.RolledBack:
		return name + " was rolled back", details
	}
	return name + " failed", details
}

// failedStep returns the step at which a part's build failed, as a suffix for a status text, or "".
func failedStep(view *store.View, part *changelog.Part) string {
	stack, _ := view.Stack(part.Stack)
	if part.State.Cause != changelog.BuildFailed || stack.Head.Revision != part.To.Revision {
		return ""
	}
	if build, _ := (status.Snapshot{Build: view.Build}).BlockingBuild(stack); build.FailedStep() != "" {
		return ": " + build.FailedStep()
	}
	return ""
}

// pendingText leaves out steps and counts, because forges limit the number of statuses per commit.
func pendingText(view *store.View, part *changelog.Part, reasons bool) (summary, details string) {
	switch stack, _ := view.Stack(part.Stack); {
	case part.State.Cause == changelog.Building:
		return "building images", ""
	case part.State.Cause == changelog.Unapproved:
		return "waiting for approval", explanation(part.State, reasons)
	case part.State.Cause == changelog.Suspended:
		return string(part.Stack) + " is suspended", detailsHint
	case part.State.Outcome == changelog.Waiting && stack.Held() && !stack.Problem.Hold.Opens.IsZero():
		return string(part.Stack) + " is held until " + stack.Problem.Hold.Opens.UTC().Format("Mon 2 Jan 15:04 MST"), ""
	case part.State.Outcome == changelog.Waiting:
		return string(part.Stack) + " is held", explanation(part.State, reasons)
	case stack.Rollout.ID == part.Rollout && stack.Rollout.HoldsCanary():
		return "canary in progress", ""
	}
	return "rollout in progress", ""
}

func supersededText(view *store.View, part *changelog.Part) string {
	stack, _ := view.Stack(part.Stack)
	switch next, _ := view.Change(part.SupersededBy); {
	case next.Kind == changelog.Commit:
		return fmt.Sprintf("superseded by %s (%s)", next.Revision.Short(), next.ID)
	case part.SupersededBy != 0:
		return "superseded by " + part.SupersededBy.String()
	case stack.Name == "":
		return "superseded: " + string(part.Stack) + " was removed or renamed"
	}
	return "superseded by a later change"
}

func successText(result changelog.Change) string {
	if part := result.Parts[0]; len(result.Parts) == 1 && part.Removes {
		return "stack " + string(part.Stack) + " was removed"
	}
	var names []swarm.StackName
	for _, part := range result.Parts {
		names = append(names, part.Stack)
	}
	return healthyText(names)
}

// unchangedText describes a commit that changes no stack. It contains the commits before it, so the text
// mentions if one of them is not deployed. It is open while that one is.
func unchangedText(view *store.View, result changelog.Change) (text string, open bool) {
	text = "no stacks changed"
	earlier := make(map[swarm.StackName]swarm.Revision)
	for change := range view.RecentChanges() {
		if change.Kind == changelog.Commit && change.Source == result.Source && change.ID < result.ID {
			for _, part := range change.Parts {
				earlier[part.Stack] = change.Revision
			}
		}
	}
	results := make(map[swarm.Revision]changelog.Change)
	for stack := range view.EachStack() {
		if stack.Source != result.Source {
			continue
		}
		revision, recorded := earlier[stack.Name]
		if !recorded {
			revision = stack.Head.Revision
		}
		if _, cached := results[revision]; !cached {
			results[revision], _ = view.CommitResult(result.Source, revision.Commit())
		}
		but := fmt.Sprintf("no stacks changed, but %s from %s ", stack.Name, revision.Short())
		switch part := results[revision].Part(stack.Name); {
		case stack.Applied != nil:
			return but + "is not deployed: other content was applied", false
		case part == nil && stack.Head.Content != stack.Healthy.Content: // older than the recent changes
			return but + "is not deployed", false
		case rolledBackManually(stack, revision):
			return but + "is not deployed: it was rolled back", false
		case part == nil, !recorded, part.State.Outcome == changelog.Succeeded:
		case part.State.Outcome.Final():
			return but + "was not deployed: " + string(part.State.Outcome), false
		case !open:
			text, open = "no stacks changed, but "+revision.Short()+" is not deployed yet", true
		}
	}
	return text, open
}

// rolledBackManually reports whether an operator has undone a commit, whose record still shows that it succeeded.
func rolledBackManually(stack *swarm.StackRecord, revision swarm.Revision) bool {
	undone := func(q swarm.Quarantined) bool { return q.Revision == revision && q.IsManual() }
	return stack.Accepted.Revision != revision && slices.ContainsFunc(stack.Quarantine, undone)
}

// analysesOf returns the request counts of the parts' rollouts, as far as their stacks still have them.
func analysesOf(view *store.View, parts ...*changelog.Part) (all []swarm.Analysis) {
	for _, part := range parts {
		stack, _ := view.Stack(part.Stack)
		if at := slices.IndexFunc(stack.History, func(e swarm.Ended) bool { return e.ID == part.Rollout }); at >= 0 {
			all = append(all, stack.History[at].Analyses...)
		} else if stack.Rollout.ID == part.Rollout {
			all = append(all, stack.Rollout.Analyses...)
		}
	}
	return all
}
