package history

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// Page selects the newest Limit changes with an ID below Before, which is zero for the first page.
type Page struct {
	Before changelog.ID
	Limit  int
}

// Entries returns a page of a stack's history, newest first. The retained rollouts that have no record,
// such as those of an earlier release, follow on the last page.
func (r Reader) Entries(ctx context.Context, snap status.Snapshot, stack swarm.StackRecord, page Page) ([]control.HistoryEntry, error) {
	changes, err := r.changes(ctx, keysOf(stack), cmp.Or(page.Before, math.MaxUint64), page.Limit+1)
	if err != nil {
		return nil, err
	}
	rollouts, entries := snap.History(stack), make([]control.HistoryEntry, 0, len(changes))
	for _, c := range changes {
		entries = append(entries, entryOf(c, *PartOf(c, stack), stack, rollouts))
	}
	if len(entries) > page.Limit {
		return entries[:page.Limit], nil
	}
	for _, rollout := range rollouts {
		listed := slices.ContainsFunc(entries[:len(changes)], func(e control.HistoryEntry) bool { return e.ID == rollout.ID })
		predatesRecords := len(changes) > 0 && rollout.Began.Before(changes[len(changes)-1].Began)
		if !listed && (page.Before == 0 || predatesRecords) {
			entry := control.HistoryEntry{Rollout: rollout, Stack: string(stack.Name)}
			entry.Outcome = string(changelog.OfPhase(swarm.Phase(rollout.Phase), "").Outcome)
			if swarm.Phase(rollout.Phase) == swarm.PhaseSuperseded {
				entry.Outcome = string(changelog.Superseded)
			}
			_, entry.Rollback = Target(stack, changelog.Part{Rollout: rollout.ID})
			entries = append(entries, entry)
		}
	}
	for n := len(entries); n > 0 && n <= len(changes) && changes[n-1].Refusal != ""; n-- {
		entries = entries[:n-1] // the source refused this commit before it had the stack
	}
	return entries, nil
}

// PartOf returns what a change did to a stack under any of its names, or nil.
func PartOf(c *changelog.Change, stack swarm.StackRecord) (found *changelog.Part) {
	if c.Refusal != "" && c.Source == stack.Source {
		to := swarm.Rendered{Revision: c.Revision, Author: c.By, Subject: c.Summary}
		return &changelog.Part{Stack: stack.Name, To: to, State: c.State(), Ended: c.Ended}
	}
	key := changelog.KeyOf(stack)
	for _, part := range c.Parts {
		if part.Key == key && (found == nil || found.Removes) { // a rename may also remove the former name
			found = part
		}
	}
	return found
}

// Describe presents a change with all of its stacks.
func Describe(snap status.Snapshot, c *changelog.Change) control.ChangeRecord {
	record := control.ChangeRecord{
		ID: c.ID.String(), Kind: string(c.Kind), By: c.By, Summary: c.Summary, Source: string(c.Source),
		Revision: string(c.Revision), Began: c.Began, Ended: optional(c.Ended),
		Outcome: string(c.State().Outcome), Refusal: c.Refusal, Stacks: []control.HistoryEntry{},
	}
	stacks := make(map[string]swarm.StackRecord)
	for _, stack := range snap.Stacks {
		stacks[changelog.KeyOf(stack)] = stack
	}
	for _, part := range c.Parts {
		stack := stacks[part.Key]
		record.Stacks = append(record.Stacks, entryOf(c, *part, stack, snap.History(stack)))
	}
	return record
}

// phases gives the closest phase to an entry that has no retained rollout.
var phases = map[changelog.Outcome]swarm.Phase{
	changelog.Pending: swarm.PhaseWaiting, changelog.Waiting: swarm.PhaseWaiting,
	changelog.Running: swarm.PhaseProgressing, changelog.Succeeded: swarm.PhaseHealthy,
	changelog.Failed: swarm.PhaseFailed, changelog.RolledBack: swarm.PhaseRolledBack,
	changelog.Superseded: swarm.PhaseSuperseded,
}

// entryOf presents one part. The stack is zero if it no longer exists.
func entryOf(c *changelog.Change, part changelog.Part, stack swarm.StackRecord, rollouts []status.Rollout) control.HistoryEntry {
	entry := control.HistoryEntry{
		Rollout: status.Rollout{
			ID: part.Rollout, Phase: string(phases[part.State.Outcome]), Revision: string(part.To.Revision),
			Author: part.To.Author, Subject: part.To.Subject, Began: c.Began, Over: optional(part.Ended),
		},
		Stack: string(cmp.Or(stack.Name, part.Stack)), Removes: part.Removes,
		Change: c.ID.String(), Kind: string(c.Kind), By: c.By, Summary: c.Summary,
		Outcome: string(part.State.Outcome), SupersededBy: part.SupersededBy.String(),
		Plan: part.Approval.Plan, ApprovedBy: part.Approval.By, Approved: optional(part.Approval.At),
		Touched: optional(touched(c, &part)),
	}
	if at := slices.IndexFunc(rollouts, func(r status.Rollout) bool { return r.ID == part.Rollout }); at >= 0 {
		entry.Rollout = withDetails(entry.Rollout, rollouts[at])
	}
	if len(part.Services) > 0 && part.Rollout == 0 { // released clients attribute an entry without an operator to its commit
		entry.Operator = c.Summary
	}
	entry.Why = cmp.Or(part.State.Reason, entry.Why)
	for _, risk := range part.Risks {
		entry.Risks = append(entry.Risks, risk.Text)
	}
	_, entry.Rollback = Target(stack, part)
	return entry
}

// withDetails adds what only the rollout has to a recorded entry. Changes with the same content share a rollout,
// which has the start of the first one and the commit of the last one.
func withDetails(recorded, rollout status.Rollout) status.Rollout {
	rollout.Revision, rollout.Author, rollout.Subject = recorded.Revision, recorded.Author, recorded.Subject
	if rollout.Began.Before(recorded.Began) {
		rollout.Began, rollout.Over = recorded.Began, recorded.Over
	}
	return rollout
}

func optional(t time.Time) *time.Time {
	if t.IsZero() {
		return nil
	}
	return &t
}
