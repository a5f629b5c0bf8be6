package store

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/swarm"
)

// UpdateJoints records the progress of changes across stacks.
type UpdateJoints struct {
	Stacks []JointUpdate `cbor:"1,keyasint,omitempty"`
}

// JointUpdate is the progress of one stack. Another version or rollout voids the whole command.
type JointUpdate struct {
	Stack   swarm.StackName `cbor:"1,keyasint,omitempty"`
	Version uint64          `cbor:"2,keyasint,omitempty"`
	Rollout uint64          `cbor:"3,keyasint,omitempty"`
	Joint   swarm.Joint     `cbor:"4,keyasint,omitzero"`

	Withdraw bool `cbor:"5,keyasint,omitempty"` // quarantines the accepted revision

	// Return takes the stack back to Joint.From and holds its Head again, with this problem.
	Return  *swarm.Problem     `cbor:"6,keyasint,omitempty"`
	Volumes []swarm.VolumeName `cbor:"7,keyasint,omitempty"` // that return with it
}

func (ch *change) updateJoints(updates []JointUpdate) error {
	for _, u := range updates {
		record, found := ch.view().Stack(u.Stack)
		succeeded := u.Withdraw && record.Healthy.Content != "" && record.Healthy.Content == record.Accepted.Content
		if !found || succeeded || record.Version != u.Version || record.Rollout.ID != u.Rollout {
			return fmt.Errorf("update the change of stack %q: %w", u.Stack, ErrStale)
		}
	}
	for _, u := range updates {
		record, _ := ch.view().Stack(u.Stack)
		switch record.Joint = u.Joint; {
		case u.Return != nil:
			ch.returnGiver(record, u)
		case u.Withdraw:
			failed := record.Accepted
			quarantine(&record, swarm.Quarantined{Content: failed.Content, Revision: failed.Revision, Why: record.Rollout.Why, At: ch.now})
			record.Joint.Withdrawn, record.Rollout.Again = true, time.Time{}
			ch.record(record)
		default: // the desired state stays, and so does its version
			put(ch.txn, tableStacks, record)
			ch.marks.stack(record.Name)
		}
	}
	return nil
}

// returnGiver undoes the release of a stack's Head. As in any automatic rollback, the former revision
// counts as the healthy one, so a receiver that is retried waits for its writers again.
func (ch *change) returnGiver(record swarm.StackRecord, u JointUpdate) {
	from := record.Joint.From
	record.Accepted, record.Healthy, record.Removing = from, from, false
	record.Joint.From, record.Joint.Waits = swarm.Rendered{}, true
	record.Gate = &swarm.Gate{Revision: record.Head.Revision}
	if record.Preview == nil && from.Variables != ch.variables(record.Source, record.Name, false) {
		record.VariablesPending = true // they were set during the move, and are for the revision that runs
	}
	if a := record.Admission; a != nil && slices.ContainsFunc(a.Risks, leavesData) {
		record.Admission = &swarm.Admission{} // its approval does not cover what the stack writes from now on
	}
	if record.Problem == nil {
		record.Problem = new(*u.Return)
		record.Problem.Since = ch.now
	}
	readAgain(&record)
	ch.record(record)
	ch.event(swarm.Event{
		Kind: "rollout", Stack: record.Name, Revision: record.Head.Revision,
		Text: record.Head.Revision.Short() + " started rolling back to " + from.Revision.Short() + ": " + u.Return.Text,
	})
	for _, volume := range u.Volumes {
		if receiver, found := ch.view().Stack(ch.view().VolumeOwner(volume.ID)); found { // a retry takes it over again
			again := *cmp.Or(receiver.Transfer, &swarm.Transfer{})
			again.Volumes = slices.Concat([]swarm.VolumeName{{ID: volume.ID, Name: ch.view().VolumeName(volume.ID)}}, again.Volumes)
			receiver.Transfer = &again
			ch.record(receiver)
		}
		ch.renameVolume(volume.ID, volume.Name)
	}
}

func leavesData(r swarm.Risk) bool {
	return r.Code == swarm.RiskHiddenData || r.Code == swarm.RiskAbandonedData
}

// join applies to a stack's Joint what an update says about its Head.
func join(record *swarm.StackRecord, s AcceptStack) {
	j := &record.Joint
	switch {
	case len(s.Joint.Commits) > 0:
		j.Commits, j.Waits, j.Passive, j.StalledBy = s.Joint.Commits, s.Joint.Waits, s.Joint.Passive, ""
		if len(s.Joint.Nodes) > 0 {
			j.Nodes = s.Joint.Nodes
		}
	case s.Released && j.Waits:
		j.Waits, j.From = false, cmp.Or(j.From, record.Healthy)
	case s.Applied != nil, s.Removed: // a command has replaced the commit
		j.From = swarm.Rendered{}
	}
}

// returnChange covers the stacks that return to their former revisions.
func (ch *change) returnChange(updates []JointUpdate) (c changelog.Change) {
	for _, u := range updates {
		if record, _ := ch.view().Stack(u.Stack); u.Return != nil {
			c.Kind, c.Source, c.Revision = changelog.Rollback, record.Source, record.Accepted.Revision
			c.Summary = "take back what moved to " + string(u.Return.Hold.After)
			part := &changelog.Part{Stack: u.Stack}
			part.Accept(c.Kind, record)
			c.Parts = append(c.Parts, part)
		}
	}
	return c
}
