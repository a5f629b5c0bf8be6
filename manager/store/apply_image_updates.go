package store

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// PutImageUpdates replaces the image update state of one stack. The proposal is stored with the
// source, because its pull request must still be closed after the stack is removed.
type PutImageUpdates struct {
	Source   swarm.SourceID       `cbor:"1,keyasint,omitempty"`
	Stack    swarm.StackName      `cbor:"2,keyasint,omitempty"`
	Updates  swarm.StackUpdates   `cbor:"3,keyasint,omitzero"`
	Proposal swarm.UpdateProposal `cbor:"4,keyasint,omitzero"`  // without a Branch, the stack has none
	Event    string               `cbor:"5,keyasint,omitempty"` // optional
}

func (ch *change) putImageUpdates(u PutImageUpdates) error {
	source, ok := get[swarm.Source](ch.txn, tableSources, string(u.Source))
	if !ok {
		return fmt.Errorf("record image updates of source %q: %w", u.Source, ErrNotFound)
	}
	var proposals []swarm.UpdateProposal
	for _, p := range source.Proposals {
		if p.Stack != u.Stack {
			proposals = append(proposals, p)
		}
	}
	if u.Proposal.Branch != "" {
		proposals = append(proposals, u.Proposal)
		slices.SortFunc(proposals, func(a, b swarm.UpdateProposal) int { return cmp.Compare(a.Stack, b.Stack) })
	}
	source.Proposals = proposals
	put(ch.txn, tableSources, source)

	if record, ok := get[swarm.StackRecord](ch.txn, tableStacks, string(u.Stack)); ok && record.Source == u.Source {
		record.Updates = u.Updates
		put(ch.txn, tableStacks, record) // Version stays: no decision depends on this field
		ch.marks.stack(u.Stack)
	}
	if u.Event != "" {
		ch.event(swarm.Event{Kind: "source", Stack: u.Stack, Text: u.Event})
	}
	return nil
}
