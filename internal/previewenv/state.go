package previewenv

import (
	"cmp"
	"maps"
	"slices"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/swarm"
)

// Phase is how far a preview has come with the requested commit.
type Phase string

// The phases.
const (
	Failed   Phase = "failed"
	Building Phase = "building"
	Starting Phase = "starting"
	Stopped  Phase = "stopped" // by an operator, who may also have suspended it or scaled a service to zero
	Idle     Phase = "idle"    // it has run, and the next request starts it again
	Healthy  Phase = "healthy"
)

// precedence lists the phases so that a preview has the first one that any of its stacks has.
var precedence = []Phase{Failed, Building, Starting, Stopped, Idle, Healthy}

// State is the result of a preview's request.
type State struct {
	Phase Phase

	// Serving is the revision that all stacks have deployed. It differs from the requested one during an
	// update and after a rollback. It is empty if a stack has none, or if the stacks differ.
	Serving swarm.Revision

	Stack swarm.StackName // that determines the phase
	Cause changelog.Cause
	Why   string // may quote a container's output, so it is not for the forge or for visitors
}

// The causes that only a preview has.
const (
	LoadingData changelog.Cause = "loading-data"
	NoData      changelog.Cause = "no-data" // State.Why is a Volume.Reason, so it may be published
)

// State derives the state of the preview from its stacks and its data.
func (p Preview) State() (state State) {
	for i, stack := range p.Stacks {
		own := StateOf(stack)
		serving := cmp.Or(own.Serving, p.servingAsFormer(stack))
		if i > 0 && serving.Commit() != state.Serving.Commit() {
			serving = ""
		}
		if i == 0 || slices.Index(precedence, own.Phase) < slices.Index(precedence, state.Phase) {
			state = own
		}
		state.Serving = serving
	}
	if failed := p.Data.In(LoadFailed); len(failed) > 0 {
		state.Phase, state.Cause, state.Why = Failed, NoData, failed[0].Reason
	} else if len(p.Data.In(Loading)) > 0 && state.Phase != Building && state.Cause != changelog.BuildFailed {
		state.Phase, state.Cause, state.Why = Starting, LoadingData, "its data is being loaded"
	}
	return state
}

// servingAsFormer returns the revision that a stack runs under its former name while its rename waits, or "".
func (p Preview) servingAsFormer(stack swarm.StackRecord) swarm.Revision {
	for _, former := range p.Stacks {
		if stack.Transfer != nil && stack.Transfer.From == former.Name {
			return StateOf(former).Serving
		}
	}
	return ""
}

// StateOf returns the state of one stack of a preview.
func StateOf(stack swarm.StackRecord) State {
	part := changelog.Follow(changelog.Commit, changelog.Part{To: stack.Head}, changelog.Stack{StackRecord: stack}).State
	state := State{Phase: Starting, Serving: stack.Healthy.Revision, Stack: stack.Name, Cause: part.Cause, Why: part.Reason}
	if stack.Healthy.Content != "" && stack.Healthy.Content == stack.Accepted.Content {
		state.Serving = stack.Accepted.Revision // the commit has left the stack as it was
	}
	switch {
	case part.Outcome.Failure():
		state.Phase = Failed
	case part.Cause == changelog.Building:
		state.Phase = Building
	case stack.Frozen(), slices.Contains(slices.Collect(maps.Values(stack.Scale)), 0):
		state.Phase = Stopped
	case part.Cause == changelog.Settling && stack.Rollout.Phase == swarm.PhaseHealthy && stack.IsIdle():
		state.Phase = Idle
	case part.Cause == changelog.Settling && stack.Rollout.Phase == swarm.PhaseHealthy:
		state.Phase, state.Cause, state.Why = Failed, changelog.Down, "it was deployed, but is now "+stack.Told
	case part.Outcome == changelog.Succeeded && stack.IsIdle():
		state.Phase = Idle
	case part.Outcome == changelog.Succeeded:
		state.Phase = Healthy
	}
	return state
}

// HasFailed reports whether a stack has tried to roll out a content, and will not do so again unless it is retried.
func HasFailed(stack swarm.StackRecord, content swarm.Digest) bool {
	quarantined := slices.ContainsFunc(stack.Quarantine, func(q swarm.Quarantined) bool { return q.Content == content })
	return quarantined || stack.Rollout.Phase == swarm.PhaseFailed && stack.Rollout.To.Content == content
}

// URLs returns the URLs of the preview. They are known before its images are built.
func (p Preview) URLs(content func(swarm.Digest) *swarm.Stack) (urls []string) {
	for _, stack := range p.Stacks {
		revision := stack.Accepted
		switch state := StateOf(stack); {
		case stack.Healthy.Content != "" && (state.Phase == Failed || state.Phase == Building):
			revision = stack.Healthy
		case stack.AwaitsBuild(), stack.Held():
			revision = stack.Head
		}
		if revision.Content == "" {
			continue
		}
		for _, url := range content(revision.Content).URLs() {
			if !slices.Contains(urls, url) {
				urls = append(urls, url)
			}
		}
	}
	return urls
}
