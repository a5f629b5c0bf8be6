package news

import (
	"slices"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/swarm"
)

// failurePrefix + "CHANGE STACK" is the key of a failed part of a change. Its state is the event that was
// sent, or unsent. It is stored for notificationTTL, after which the record is ignored.
const (
	failurePrefix = "failure of "
	unsent        = "unsent"
)

func failureKey(n swarm.Notification) string {
	return failurePrefix + n.Change.ID + " " + string(n.Stack)
}

// addFailures adds an alert for each recent failure in the records.
func (e *evaluation) addFailures() {
	if e.Changes == nil {
		return
	}
	previous := make(map[swarm.StackName]*changelog.Part)
	for change := range e.Changes {
		if change.Refusal != "" {
			e.addFailure(change, &changelog.Part{
				To: swarm.Rendered{Revision: change.Revision, Author: change.By}, State: change.State(), Ended: change.Ended,
			}, nil)
		}
		for _, part := range change.Parts {
			if part.State.Outcome.Failure() && change.Kind != changelog.Preview {
				e.addFailure(change, part, previous[part.Stack])
			}
			previous[part.Stack] = part
		}
	}
}

// addFailure adds the alert of a part, which has no stack for a commit that was refused as a whole.
func (e *evaluation) addFailure(change *changelog.Change, part, previous *changelog.Part) {
	if e.Now.Sub(part.Ended) > notificationTTL {
		return
	}
	a := &alert{Notification: swarm.Notification{
		At: e.Now, Event: failureEvent(part.State), Why: part.State.Reason, Change: subjectOf(change),
		Stack: part.Stack, Revision: part.To.Revision, Author: part.To.Author,
	}}
	if part.Stack == "" {
		a.Source = change.Source
	}
	a.key, a.state = failureKey(a.Notification), string(a.Event)
	if e.byKey[a.key] = a; e.notified[a.key] != "" {
		return
	}
	isPreview := slices.ContainsFunc(e.Stacks, func(r swarm.StackRecord) bool { return r.Name == part.Stack && r.Preview != nil })
	if isPreview || repeatsFailure(change, part, previous) {
		a.state = unsent
	}
	e.failures = append(e.failures, a)
}

func failureEvent(state changelog.State) swarm.NotificationEvent {
	switch {
	case state.Outcome == changelog.RolledBack:
		return swarm.NewsRolledBack
	case state.Cause == changelog.Refused, state.Cause == changelog.Quarantined:
		return swarm.NewsRefused
	}
	return swarm.NewsFailed
}

// repeatsFailure reports whether a part is an automatic retry that has failed like the stack's previous part.
func repeatsFailure(change *changelog.Change, part, previous *changelog.Part) bool {
	if previous == nil {
		return false
	}
	automatic := change.By == "" || change.Kind == changelog.Commit // which names its author instead
	sameContent := previous.To.Revision == part.To.Revision && previous.To.Content == part.To.Content
	sameResult := previous.State.Outcome == part.State.Outcome && previous.State.Cause == part.State.Cause
	return automatic && sameContent && sameResult
}

// withFailures returns the alerts of problems together with exactly one for each new failure. If the failure
// is still a problem, that alert is the one, because it also has the problem's code, cause and remedy.
func (e *evaluation) withFailures(problems []Alert) (found []Alert) {
	problems = slices.DeleteFunc(problems, func(a Alert) bool {
		return !a.late && e.notified[failureKey(a.Notification)] == string(a.Event)
	})
	failureEvents := []swarm.NotificationEvent{swarm.NewsFailed, swarm.NewsRolledBack, swarm.NewsRefused, swarm.NewsUnreadable}
	reported := make(map[string]bool)
	for _, a := range problems {
		if slices.Contains(failureEvents, a.Event) {
			reported[failureKey(a.Notification)] = true
		}
	}
	for _, a := range e.failures {
		if e.awaitsSourceAlert(a) && !reported[a.key] {
			continue
		}
		if e.states[a.key] = a.state; a.state != unsent && !reported[a.key] {
			found = append(found, Alert{Notification: a.Notification})
		}
	}
	return append(found, problems...) // the last sentence about a stack gives its current state
}

// awaitsSourceAlert reports whether a refused commit is the subject of a source's alert that was not sent yet.
func (e *evaluation) awaitsSourceAlert(failure *alert) bool {
	a := e.byKey[sourcePrefix+string(failure.Source)]
	return a != nil && e.changed(a) && e.changeOf(a) == failure.Change
}
