package store

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/manager/internal/manual"
	"github.com/gitswarm/gitswarm/swarm"
)

// maxOpenChanges bounds the open changes of one stack, such as the restarts of a suspended one.
const maxOpenChanges = 32

// trackChanges records the change that an applied command requests, and updates the open changes of the
// stacks that it touched. Recording starts with the first command that asks for it, so the log entries of
// earlier releases have the same effect as ever.
func (ch *change) trackChanges(before *View, c Command) error {
	if c.Change == nil && ch.meta.Changes == 0 || c.ReportStatus != nil {
		return nil
	}
	if err := ch.openChange(c, ch.requestedChange(before, c)); err != nil {
		return err
	}
	var resumed []changelog.Change
	for _, name := range slices.Sorted(maps.Keys(ch.marks.stacks)) {
		old, _ := before.Stack(name)
		stack := ch.stackState(name)
		open := ch.view().OpenChanges(name)
		if c.Change != nil && c.Change.EndsApply && manual.IsAccepted(old) {
			open = slices.DeleteFunc(open, func(c changelog.Change) bool { return c.Kind == changelog.Variables })
		}
		if kind, part := changelog.Unrecorded(old, stack.StackRecord, followed(open, stack, name)); part != nil {
			resumed = withPart(resumed, changelog.Change{Kind: kind, Source: stack.Of(), Revision: part.To.Revision}, part)
		}
	}
	for _, next := range resumed {
		if err := ch.openChange(c, next); err != nil {
			return err
		}
	}
	for name := range ch.marks.stacks { // the stacks are independent, so their order does not matter
		ch.followChanges(c, name)
	}
	return nil
}

// withPart adds a part to the change that equals like, which it appends if there is none.
func withPart(changes []changelog.Change, like changelog.Change, part *changelog.Part) []changelog.Change {
	at := slices.IndexFunc(changes, func(c changelog.Change) bool {
		return c.Kind == like.Kind && c.Source == like.Source && c.Revision == like.Revision
	})
	if at < 0 {
		if like.Summary = part.To.Subject; like.Kind == changelog.Commit {
			like.By = part.To.Author
		}
		at, changes = len(changes), append(changes, like)
	}
	changes[at].Parts = append(changes[at].Parts, part)
	return changes
}

// openChange stores a new change, unless it has no kind.
func (ch *change) openChange(c Command, next changelog.Change) error {
	if next.Kind == "" {
		return nil
	}
	request := cmp.Or(c.Change, &changelog.Request{})
	ch.meta.Changes++
	next.ID, next.Began, next.By = ch.meta.Changes, ch.now, changelog.Bounded(cmp.Or(next.By, ch.by))
	if describesCommit := request.Author != ""; next.Kind != changelog.Commit && !describesCommit {
		next.Summary = cmp.Or(request.Summary, next.Summary)
	}
	next.Summary = changelog.Bounded(next.Summary)
	slices.SortStableFunc(next.Parts, func(a, b *changelog.Part) int { return cmp.Compare(a.Stack, b.Stack) })
	next.Parts = slices.CompactFunc(next.Parts, func(a, b *changelog.Part) bool { return a.Stack == b.Stack })
	plan := cmp.Or(request.Plan, cmp.Or(c.Operate, &Operate{}).Approve)
	for _, part := range next.Parts {
		part.State.Outcome = cmp.Or(part.State.Outcome, changelog.Pending)
		if part.To.Content != "" && len(part.Services) == 0 {
			ch.notePreviewChange(part.Stack)
		}
		if part.NameTaken {
			part.Ended = ch.now
		}
		if plan != "" {
			part.Approval = changelog.Approval{Plan: plan, By: ch.by, At: ch.now}
		}
		for _, risk := range request.Risks {
			if risk.Stack == part.Stack {
				part.Risks = append(part.Risks, risk)
			}
		}
	}
	if next.State().Outcome.Final() {
		next.Ended = ch.now
	}
	return insertChange(ch.txn, next)
}

func (ch *change) stackState(name swarm.StackName) changelog.Stack {
	record, _ := ch.view().Stack(name)
	return changelog.Stack{StackRecord: record, Variables: ch.variables(record.Source, name, false), Now: ch.now}
}

// followed returns a stack's parts of open changes as they are after the command.
func followed(changes []changelog.Change, stack changelog.Stack, name swarm.StackName) (parts []changelog.Part) {
	for _, open := range changes {
		parts = append(parts, changelog.Follow(open.Kind, *open.Part(name), stack))
	}
	return parts
}

// followChanges updates the open parts of a stack.
func (ch *change) followChanges(c Command, name swarm.StackName) {
	changes := ch.view().OpenChanges(name)
	if len(changes) == 0 {
		return
	}
	newest := changes[len(changes)-1].ID
	for i, part := range followed(changes, ch.stackState(name), name) {
		if c.Operate != nil && c.Operate.Approve != "" && c.Operate.Approve == part.Approval.Plan {
			part.Approval.By, part.Approval.At = ch.by, ch.now
		}
		if len(changes)-i > maxOpenChanges && len(part.Services) > 0 {
			part.State = changelog.State{Outcome: changelog.Superseded}
		}
		if part.State.Outcome == changelog.Superseded && newest != changes[i].ID {
			part.SupersededBy = newest
		}
		if !reflect.DeepEqual(&part, changes[i].Part(name)) {
			ch.updatePart(changes[i], part)
		}
	}
}

// settleChange gives a part that needed no rollout its final outcome.
func (ch *change) settleChange(s changelog.Settlement) error {
	record, _ := ch.view().Stack(s.Stack)
	settling, _ := ch.view().Change(s.Change)
	stored := settling.Part(s.Stack)
	if stored == nil || stored.State.Cause != changelog.Settling || record.Version != s.Version {
		return fmt.Errorf("settle change %s of stack %q: %w", s.Change, s.Stack, ErrStale)
	}
	part := *stored
	part.State = s.State
	if len(part.Services) > 0 && record.Healthy.Content != "" {
		part.To = record.Healthy // a scale or restart may have begun during a rollout that has not succeeded
	}
	ch.updatePart(settling, part)
	ch.marks.stack(s.Stack)
	return nil
}
