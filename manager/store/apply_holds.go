package store

import (
	"errors"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// Expedite exempts one commit from deployment windows and the order between stacks.
type Expedite struct {
	Revision swarm.Revision `cbor:"1,keyasint,omitempty"`
	Reason   string         `cbor:"2,keyasint,omitempty"`
}

// gateFor returns the stack's gate after an update. Only a new commit from a source gets one, or an apply
// that waits for its other stacks.
func (ch *change) gateFor(id swarm.SourceID, record swarm.StackRecord, s AcceptStack) *swarm.Gate {
	switch {
	case s.Released:
		return nil
	case s.Applied != nil && s.Joint.Waits, s.Gated:
		return &swarm.Gate{Revision: s.Head.Revision}
	case id == "", record.Gate != nil && record.Gate.Revision == s.Head.Revision:
		return record.Gate
	case s.Head.Revision == record.Accepted.Revision, s.Removed && record.Accepted.Content == "":
		return nil
	}
	if source, _ := get[swarm.Source](ch.txn, tableSources, string(id)); !source.Status.Rules.Restrict(s.Name) && !s.Joint.Waits {
		return nil
	}
	return &swarm.Gate{Revision: s.Head.Revision}
}

// hold keeps a gated commit from being accepted, and reports whether it did. Approvals, retries and
// finished builds all pass through here, so only the leader's release deploys such a commit. A
// commit that changes nothing, or returns to the last healthy content, is not held.
func (ch *change) hold(record *swarm.StackRecord, head swarm.Rendered) bool {
	if record.Gate == nil || record.Gate.Revision != head.Revision {
		return false
	}
	if head.Content != "" && (head.Content == record.Accepted.Content || head.Content == record.Healthy.Content) {
		record.Gate = nil
		return false
	}
	ch.noteAdmission(record, head)
	record.Head, record.Removing, record.Reread = head, false, nil
	record.Problem = &swarm.Problem{Kind: swarm.ProblemHeld, Since: ch.now, Text: "checking deployment windows and stack order"}
	return true
}

// noteAdmission records the approved risks of a revision that begins or continues to wait.
func (ch *change) noteAdmission(record *swarm.StackRecord, head swarm.Rendered) {
	continues := (record.Held() || record.AwaitsBuild()) && record.Head.Revision == head.Revision
	if !ch.recorded || continues && record.Admission == nil {
		return
	}
	next := swarm.Admission{Revision: head.Revision}
	if old := record.Admission; old != nil && old.Revision == head.Revision {
		next.Risks = slices.Clone(old.Risks)
	}
	for _, risk := range ch.approved {
		if risk.Text = ""; risk.Stack == record.Name && !slices.Contains(next.Risks, risk) {
			next.Risks = append(next.Risks, risk)
		}
	}
	record.Admission = &next
}

func expedite(record *swarm.StackRecord, e Expedite) (string, error) {
	if record.Gate == nil || record.Gate.Revision != e.Revision {
		return "", errors.New(e.Revision.Short() + " is no longer held: run `gitswarm status`")
	}
	record.Gate = &swarm.Gate{Revision: e.Revision, Expedited: true}
	return "expedited " + e.Revision.Short() + " (" + e.Reason + ")", nil
}
