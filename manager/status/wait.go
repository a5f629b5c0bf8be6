package status

import (
	"fmt"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/swarm"
)

// Judge reports how a wait for one stack ended, or what it waits for: ok is false while
// it goes on. Nothing ends as healthy while a service is down or has too few replicas.
func (s Snapshot) Judge(r swarm.StackRecord, goal Goal, seen Progress) (outcome Outcome, ok bool) {
	return s.waitFor(goal, seen).judge(r)
}

// JudgeReplicas is Judge for what the stack runs now, whatever holds back its newer commits.
func (s Snapshot) JudgeReplicas(r swarm.StackRecord) (outcome Outcome, ok bool) {
	return s.waitFor(Goal{Stack: r.Name}, Progress{}).judgeServices(r)
}

// JudgeAll sums up the stacks of a goal. The line of each stack that goes on
// is in pending; ok is false while there is one.
func (s Snapshot) JudgeAll(goal Goal, seen Progress) (outcome Outcome, pending []string, ok bool) {
	s.steady = true // `--wait` prints each new text
	return s.waitFor(goal, seen).judgeAll()
}

// Pending returns the same lines as JudgeAll, with the details that change too often to print as
// progress, such as the output of a failing health check.
func (s Snapshot) Pending(goal Goal, seen Progress) []string {
	_, pending, _ := s.waitFor(goal, seen).judgeAll()
	return pending
}

// wait is a wait for a goal, as far as it is.
type wait struct {
	Snapshot
	goal Goal
	seen Progress

	recorded []changelog.Change // that the goal refers to
}

func (s Snapshot) waitFor(goal Goal, seen Progress) wait {
	w := wait{Snapshot: s, goal: goal, seen: seen}
	w.recorded = w.recordedChanges()
	return w
}

func unseenText(source swarm.Source, goal Goal) string {
	if source.ID == "" { // the stack was applied, so the commit is another source's
		return fmt.Sprintf("%s has not been fetched yet", goal.Revision)
	}
	if source.Status.Problem != "" && source.Status.Problem != source.Status.RefusedReason {
		return fmt.Sprintf("cannot sync source %s: %s", SourceLabel(string(source.ID), source.EnvironmentName()), source.Status.Problem)
	}
	if source.Status.Head == "" {
		return fmt.Sprintf("source %s has not fetched any commit yet", SourceLabel(string(source.ID), source.EnvironmentName()))
	}
	return fmt.Sprintf("source %s is at %s; %s has not been fetched yet",
		SourceLabel(string(source.ID), source.EnvironmentName()), source.Status.Head.Short(), goal.Revision)
}

func (w wait) judgeAll() (outcome Outcome, pending []string, ok bool) {
	if w.goal.Stack == "" && len(w.goal.Stacks) == 0 {
		w.Snapshot, _ = w.split()
	}
	if refusal, refused := w.refusedCommit(); refused {
		return refusal, nil, true
	}
	found, skipped, mayHave, unrelated := false, false, w.mayHave(), w.unrelated()
	outcome = Outcome{CodeHealthy, "healthy", "all stacks are healthy"}
	if len(w.goal.Stacks) > 0 {
		outcome.Text = "all requested stacks are healthy"
	}
	note := func(ended Outcome) {
		if w.goal.Stack != "" && outcome.Code == CodeHealthy || worse(ended.Code, outcome.Code) {
			outcome = ended
		}
		found = true
	}
	for _, ended := range w.departed() {
		note(ended)
	}
	var blocked []swarm.StackRecord
	for _, r := range w.Stacks {
		if !w.goal.includes(r.Name) || !mayHave(r.Source) {
			continue
		}
		found = true
		if unrelated(r) {
			skipped = true
			continue
		}
		if ended, done := w.judge(r); done {
			note(ended)
		} else if pending = append(pending, ended.Text); stalled(r) {
			blocked = append(blocked, r)
		}
	}
	if len(pending) > 0 && len(blocked) == len(pending) { // the other stacks may depend on one that needs a person
		if approval, needed := w.unapproved(blocked); needed {
			note(approval)
		}
		if outcome.Word == string(changelog.Unapproved) || len(w.recorded) > 0 && worse(outcome.Code, CodeSuperseded) {
			pending = nil
		}
	}
	if !found {
		return w.judgeMissing()
	}
	if skipped && outcome.Code == CodeHealthy {
		outcome.Text = "all stacks changed by the commit are healthy"
	}
	names := HostNames(w.Nodes)
	outcome.Text = names.Replace(outcome.Text)
	for i := range pending {
		pending[i] = names.Replace(pending[i])
	}
	return outcome, pending, len(pending) == 0
}

// judgeMissing returns the outcome while there is no stack of the goal.
func (w wait) judgeMissing() (Outcome, []string, bool) {
	if len(w.goal.Stacks) > 0 || w.seen.removing[w.goal.Stack] {
		return Outcome{CodeHealthy, "removed", "all requested stacks were removed"}, nil, true
	}
	what := "no stacks found"
	if w.goal.Stack != "" {
		what = fmt.Sprintf("stack %q not found", w.goal.Stack)
	}
	mayHave := w.mayHave()
	for _, source := range w.Sources {
		if w.goal.Revision != "" && mayHave(source.ID) && !w.seen.sources[source.ID] && !HasRead(source, w.goal.Revision) {
			return Outcome{}, []string{unseenText(source, w.goal)}, false
		}
	}
	return Outcome{CodeError, "unknown", what + " → gitswarm status"}, nil, true
}
