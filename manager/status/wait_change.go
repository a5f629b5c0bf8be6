package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/swarm"
)

// A wait for a commit or a command takes its exit code from the record of that change. The stack's
// current state only adds details, and withholds a success while the stack is not serving. It decides
// alone where there is no record: in a wait for whatever is newest, and for commits from before an upgrade.

// recordedChanges returns the changes that the goal refers to. A commit has one for each source.
func (w wait) recordedChanges() (changes []changelog.Change) {
	if w.Changes == nil {
		return nil
	}
	if id, ok := changelog.ParseID(w.goal.Change); ok {
		change, found := w.Changes.Change(id)
		if _, visible := w.source(change.Source); found && (visible || !w.Restricted) {
			changes = append(changes, change)
		}
		return changes
	}
	if !LeastDigits(w.goal.Revision) {
		return nil
	}
	_, hash := splitRevision(w.goal.Revision)
	for _, source := range w.Sources {
		change, found := w.Changes.CommitResult(source.ID, hash)
		inScope := w.goal.Source == "" || w.goal.Source == source.ID
		if found && inScope && Matches(change.Revision, w.goal.Revision) {
			changes = append(changes, change)
		}
	}
	return changes
}

// changeOf returns the awaited change of a source.
func (w wait) changeOf(source swarm.SourceID) (changelog.Change, bool) {
	for _, change := range w.recorded {
		if change.Source == source {
			return change, true
		}
	}
	return changelog.Change{}, false
}

// partOf returns the awaited change of a stack, and its part. The part is nil if there is none.
func (w wait) partOf(stack swarm.StackName) (changelog.Change, *changelog.Part) {
	for _, change := range w.recorded {
		if part := change.Part(stack); part != nil && !part.NameTaken {
			if part.State.Outcome.Failure() {
				change.ID = changelog.AttemptOf(w.Changes, change, part)
			}
			return change, part
		}
	}
	return changelog.Change{}, nil
}

func (w wait) judge(r swarm.StackRecord) (Outcome, bool) {
	outcome, ended := w.judgeChange(r)
	gave := r.Leaves() || arrived(r) && r.Problem == nil
	if gave && !ended && !w.goal.Accepted {
		if receiver, _ := w.awaitedReceiver(r); changelog.OfRollout(receiver.Rollout).Outcome == changelog.Waiting {
			return blockedMoveOutcome(string(r.Name)+": the move to "+string(receiver.Name), receiver.Rollout.Handover), true
		}
	}
	if outcome.Word == string(changelog.Held) && r.Held() {
		if plan := w.awaitedPlan(r); plan != "" {
			outcome.Text += " → gitswarm approve " + plan
		}
	}
	if outcome.Code == CodeFailed { // after a success, the CLI lists the remaining problems
		for _, p := range w.migrationProblems(r) {
			outcome.Text += strings.TrimSuffix("\n"+p.Subject+": "+p.Text+" → "+p.Action.command, " → ")
		}
	}
	return outcome, ended
}

// awaitedPlan returns the unapproved plan at the end of the chain of stacks that a held one waits for, or "".
func (w wait) awaitedPlan(r swarm.StackRecord) string {
	for seen := make(map[swarm.StackName]bool); r.Held() && !seen[r.Name]; {
		seen[r.Name] = true
		r, _ = w.Record(r.Problem.Hold.After)
	}
	if r.Problem == nil || r.Problem.Kind != swarm.ProblemApproval {
		return ""
	}
	return r.Problem.Plan
}

func (w wait) judgeChange(r swarm.StackRecord) (Outcome, bool) {
	current, ended := w.judgeCurrent(r)
	change, part := w.partOf(r.Name)
	if part == nil {
		if outcome, decided, found := w.judgeWithoutPart(r); found {
			return outcome, decided
		}
		return current, ended
	}
	source, _ := w.source(r.Source)
	inherited := part.To.Revision != change.Revision && part.To.Revision == r.Head.Revision // by a force-push
	isNewest := w.goal.Revision == "" || Matches(r.Head.Revision, w.goal.Revision) || inherited
	mayBeRepaired := w.goal.Revision != "" && isNewest && w.awaitsRendering(r, source) // by new variables
	if mayBeRepaired && !ended {
		return current, false
	}
	recorded, decided := outcomeOf(change, part)
	explains := ended && isNewest
	blamesCommit := change.Kind == changelog.Variables && current.Word == string(changelog.Quarantined)
	agrees := explains && !blamesCommit && current.Code == recorded.Code
	switch {
	case part.State.Outcome == changelog.Succeeded:
		return w.judgeSucceeded(r, change, part)
	case decided && agrees:
		return current, true
	case decided:
		return recorded, true
	case explains && w.needsOperator(r, source, part) && current.Code != CodeHealthy:
		return current, true
	case !ended && isNewest:
		return current, false
	}
	return recorded, false
}

// awaitsRendering reports whether new variables are about to change the stack's state. Until a rename is
// accepted, the stack has the variables of its former name, which count as pending although none were set.
func (w wait) awaitsRendering(r swarm.StackRecord, source swarm.Source) bool {
	if !awaitsVariables(r, source) {
		return false
	}
	mayInherit := r.Accepted.Content == "" && r.Head.Variables != ""
	if !mayInherit || w.goal.Variables || w.Changes == nil {
		return true
	}
	setsVariables := func(c changelog.Change) bool { return c.Kind == changelog.Variables }
	return slices.ContainsFunc(w.Changes.OpenChanges(r.Name), setsVariables)
}

// judgeWithoutPart evaluates a named stack that the awaited commit has no part for, where the stack's
// current state would mislead: the commit renames it, or has a version of it that never ran.
func (w wait) judgeWithoutPart(r swarm.StackRecord) (outcome Outcome, decided, found bool) {
	awaited, recorded := w.changeOf(r.Source)
	if !recorded || w.goal.Stack == "" || w.goal.Revision == "" {
		return Outcome{}, false, false
	}
	for _, other := range w.Stacks {
		if part := awaited.Part(other.Name); part != nil && other.Transfer != nil && other.Transfer.From == r.Name {
			outcome, decided = outcomeOf(awaited, part)
			return outcome, decided, true
		}
	}
	previous := &changelog.Change{}
	for change := range w.Changes.ChangesUnder(changelog.KeyOf(r)) {
		if change.Kind == changelog.Commit && change.Began.Before(awaited.Began) && change.ID > previous.ID {
			previous = change
		}
	}
	if previous.ID == 0 || previous.Revision == r.Head.Revision {
		return Outcome{}, false, false
	}
	result, _ := w.Changes.CommitResult(r.Source, previous.Revision.Commit())
	part := result.Part(r.Name)
	if part == nil || part.State.Outcome == changelog.Succeeded {
		return Outcome{}, false, false
	}
	outcome, decided = outcomeOf(result, part)
	return outcome, decided, true
}

// needsOperator reports whether an unfinished part is held up by something that its record cannot know.
func (w wait) needsOperator(r swarm.StackRecord, source swarm.Source, part *changelog.Part) bool {
	_, incomplete := w.incompleteDataOutcome(r)
	if _, reverted := w.revertedUpgradeOutcome(r); incomplete || reverted {
		return true
	}
	return part.State.Outcome == changelog.Pending && (source.Suspended != "" || detached(r, source) || w.cannotHaveVolume(r))
}

// outcomeOf presents a part. It returns false while the part proceeds automatically.
func outcomeOf(change changelog.Change, part *changelog.Part) (Outcome, bool) {
	state := part.State
	word := cmp.Or(string(state.Cause), string(state.Outcome))
	name := fmt.Sprintf("%s: change %s", part.Stack, change.ID)
	if change.Revision != "" {
		name += " (" + change.Revision.Short() + ")"
	}
	text := func(verb string) string { return strings.TrimSuffix(name+" "+verb+": "+state.Reason, ": ") }
	switch state.Outcome {
	case changelog.Succeeded:
		if part.Removes {
			return Outcome{CodeHealthy, "removed", text("removed the stack")}, true
		}
		return Outcome{CodeHealthy, "healthy", text("succeeded")}, true
	case changelog.Superseded:
		return Outcome{CodeSuperseded, word, text("was superseded by " + cmp.Or(part.SupersededBy.String(), "a later change"))}, true
	case changelog.RolledBack:
		return Outcome{CodeFailed, word, text("was rolled back")}, true
	case changelog.Failed:
		if state.Cause == changelog.Refused {
			return Outcome{CodeRefused, word, text("was refused")}, true
		}
		return Outcome{CodeFailed, word, text("failed")}, true
	case changelog.Waiting:
		return Outcome{CodeHeld, word, text("is waiting")}, true
	default:
		return Outcome{Text: text("is " + string(state.Outcome))}, false
	}
}

// departed returns the outcomes of the awaited stacks that no longer exist, or never did.
func (w wait) departed() (outcomes []Outcome) {
	exists := make(map[swarm.StackName]bool, len(w.Stacks))
	for _, r := range w.Stacks {
		exists[r.Name] = true
	}
	for _, change := range w.recorded {
		for _, stored := range change.Parts {
			part := *stored
			hasStack := exists[part.Stack] && !part.NameTaken
			if hasStack || !w.goal.includes(part.Stack) || !part.State.Outcome.Final() {
				continue
			}
			if part.State.Outcome == changelog.Succeeded && !part.Removes {
				part.State = changelog.State{Outcome: changelog.Superseded, Reason: "the stack was removed or renamed"}
			}
			outcome, _ := outcomeOf(change, &part)
			outcomes = append(outcomes, outcome)
		}
	}
	for _, name := range w.seen.replaced {
		if !exists[name] && w.goal.includes(name) {
			text := fmt.Sprintf("%s: %s was superseded by a commit that removed or renamed the stack", name, w.goal.Revision)
			outcomes = append(outcomes, Outcome{CodeSuperseded, "superseded", text})
		}
	}
	return outcomes
}

// stalled reports whether a stack waits for something outside itself, which another stack may have to provide.
func stalled(r swarm.StackRecord) bool {
	return r.Problem != nil && r.Problem.Kind == swarm.ProblemWaiting || r.Rollout.Phase == swarm.PhaseWaiting
}

// unapproved returns the outcome of a stack that needs approval, and that a stalled stack may depend on. That
// is so if one change has both, or if a rollout cannot begin while a removal is pending.
func (w wait) unapproved(blocked []swarm.StackRecord) (Outcome, bool) {
	for _, other := range w.Stacks {
		if w.Changes == nil || other.Problem == nil || other.Problem.Kind != swarm.ProblemApproval {
			continue
		}
		changes := w.Changes.OpenChanges(other.Name)
		if slices.ContainsFunc(blocked, func(r swarm.StackRecord) bool {
			awaitsRemoval := r.Source == other.Source && r.Problem == nil && other.Head.Content == ""
			return awaitsRemoval || slices.ContainsFunc(changes, func(c changelog.Change) bool { return c.Part(r.Name) != nil })
		}) {
			return problemOutcome(other)
		}
	}
	return Outcome{}, false
}

// Settle judges a part that needs no rollout by the stack's replicas. It returns false while they change.
func (s Snapshot) Settle(r swarm.StackRecord, part changelog.Part) (changelog.State, bool) {
	outcome, ended := wait{Snapshot: s, goal: Goal{Services: part.Services}}.judgeServices(r)
	if outcome.Code == CodeHealthy {
		return changelog.State{Outcome: changelog.Succeeded}, ended
	}
	reason := changelog.Bounded(HostNames(s.Nodes).Replace(outcome.Text))
	return changelog.State{Outcome: changelog.Failed, Cause: changelog.Down, Reason: reason}, ended
}
