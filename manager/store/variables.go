package store

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/swarm"
)

const tableVariables = "variables"

// Variables refers to the stored variables of a stack, or to those of its previews. They may exist
// before the stack does, and they outlive it.
type Variables struct {
	Stack   swarm.StackName `cbor:"1,keyasint,omitempty"`
	Preview bool            `cbor:"2,keyasint,omitempty"`
	Content swarm.Digest    `cbor:"3,keyasint,omitempty"` // secret blob

	// Source is the first source that had the stack, or the one that it moved to. As long as it exists,
	// no other source gets the values by giving a stack the same name.
	Source swarm.SourceID `cbor:"4,keyasint,omitempty"`
}

// PutVariables replaces stored variables, or removes them if Content is empty.
type PutVariables struct {
	Stack    swarm.StackName `cbor:"1,keyasint,omitempty"`
	Preview  bool            `cbor:"2,keyasint,omitempty"`
	Content  swarm.Digest    `cbor:"3,keyasint,omitempty"`
	Previous swarm.Digest    `cbor:"4,keyasint,omitempty"` // that the change is based on; any other makes it stale
	Summary  string          `cbor:"5,keyasint,omitempty"` // for the event; never contains a value
}

// FollowVariables stores the values of the revision that a stack turns to. It accompanies the command for that turn.
type FollowVariables struct {
	Content  swarm.Digest `cbor:"1,keyasint,omitempty"`
	Previous swarm.Digest `cbor:"2,keyasint,omitempty"` // as in PutVariables

	// Renders has Head rendered with them, because it is another commit. Otherwise Head keeps the values that
	// have failed, for status and for a retry.
	Renders bool `cbor:"3,keyasint,omitempty"`
}

func variablesKey(stack swarm.StackName, preview bool) string {
	if preview {
		return string(stack) + "\x00preview"
	}
	return string(stack)
}

// AllVariables returns the stored variables of all stacks, sorted by stack.
func (v *View) AllVariables() []Variables { return list[Variables](v.txn, tableVariables, byID) }

// Variables returns the digest of the stored variables that a source's stack gets, or "". The
// source is empty for a stack that has none yet.
func (v *View) Variables(source swarm.SourceID, stack swarm.StackName, preview bool) swarm.Digest {
	stored, _ := get[Variables](v.txn, tableVariables, variablesKey(stack, preview))
	if _, owned := v.Source(stored.Source); owned && source != "" && source != stored.Source {
		return ""
	}
	return stored.Content
}

func (ch *change) variables(source swarm.SourceID, stack swarm.StackName, preview bool) swarm.Digest {
	return ch.view().Variables(source, stack, preview)
}

func (ch *change) putVariables(p PutVariables) error {
	if p.Stack == "" {
		return errors.New("put variables: stack name is required")
	}
	record, exists := get[swarm.StackRecord](ch.txn, tableStacks, string(p.Stack))
	if ch.variables(record.Source, p.Stack, p.Preview) != p.Previous {
		return fmt.Errorf("variables of stack %q: %w", p.Stack, ErrStale)
	}
	ch.writeVariables(Variables{Stack: p.Stack, Preview: p.Preview, Content: p.Content, Source: record.Source})
	if exists && !p.Preview && !record.Removing {
		record.VariablesPending = record.Head.Variables != p.Content
		ch.record(record)
	}
	ch.event(swarm.Event{Kind: "operator", Stack: p.Stack, Text: p.Summary + ch.byWhom()})
	return nil
}

// followVariables does nothing if f is nil. The caller stores the record.
func (ch *change) followVariables(record *swarm.StackRecord, f *FollowVariables) error {
	if f == nil {
		return nil
	}
	if ch.variables(record.Source, record.Name, false) != f.Previous {
		return fmt.Errorf("variables of stack %q: %w", record.Name, ErrStale)
	}
	ch.writeVariables(Variables{Stack: record.Name, Content: f.Content, Source: record.Source})
	keepsNewValues := f.Content != record.Healthy.Variables && f.Content != record.Accepted.Variables
	if record.VariablesPending && keepsNewValues {
		ch.redirectVariableChanges(record.Name, f)
	}
	record.VariablesPending = (record.VariablesPending || f.Renders) && record.Head.Variables != f.Content
	return nil
}

// redirectVariableChanges keeps a change of variables open that has yet to be rendered. Its values are now part of
// another set, which lacks those that were taken back.
func (ch *change) redirectVariableChanges(stack swarm.StackName, f *FollowVariables) {
	for _, open := range ch.view().OpenChanges(stack) {
		if part := *open.Part(stack); open.Kind == changelog.Variables && !part.Accepted() && part.To.Variables == f.Previous {
			part.To.Variables = f.Content
			ch.updatePart(open, part)
		}
	}
}

func (ch *change) writeVariables(next Variables) {
	old, exists := get[Variables](ch.txn, tableVariables, variablesKey(next.Stack, next.Preview))
	if next.Source == "" {
		next.Source = old.Source
	}
	if next.Content != "" {
		put(ch.txn, tableVariables, next)
	} else if exists {
		remove(ch.txn, tableVariables, old)
	}
}

// assignVariables makes source to the owner of the variables that a stack gets under source from.
func (ch *change) assignVariables(stack swarm.StackName, from, to swarm.SourceID) {
	ch.assignGenerated(stack, from, to)
	for _, preview := range []bool{false, true} {
		if content := ch.variables(from, stack, preview); content != "" {
			ch.writeVariables(Variables{Stack: stack, Preview: preview, Content: content, Source: to})
		}
	}
}

// noteVariables updates a stack that was just rendered from its files.
func (ch *change) noteVariables(record *swarm.StackRecord, s AcceptStack) {
	ch.assignVariables(s.Name, record.Source, record.Source)
	record.VariablesPending = !s.Removed && s.Head.Variables != ch.variables(record.Source, s.Name, false)
	if s.Head.Variables == "" || s.Head.Content == "" {
		return
	}

	// Setting a variable that the stack does not use yet starts no rollout. It must still survive
	// the rollback of a later change.
	record.History = slices.Clone(record.History)
	revisions := []*swarm.Rendered{&record.Healthy, &record.Rollout.To}
	for i := range record.History {
		revisions = append(revisions, &record.History[i].To)
	}
	for _, revision := range revisions {
		if revision.Content == s.Head.Content {
			revision.Variables = s.Head.Variables
			if revision.Revision == s.Head.Revision {
				revision.Uses = s.Head.Uses
			}
		}
	}
}

// rollBackVariables replays a rollback from before DefaultsLevel. That restored the stored variables only if it
// undid nothing but changes to them.
func (ch *change) rollBackVariables(record *swarm.StackRecord, from, to swarm.Rendered, pastBlocked bool) {
	newest := to.Revision == record.Head.Revision
	instead := pastBlocked && to.Revision == from.Revision && from.Variables == record.Head.Variables // the newest commit is blocked
	if record.Preview != nil || !newest && !instead || to.Variables == record.Head.Variables {
		return
	}
	if ch.variables(record.Source, record.Name, false) != record.Head.Variables {
		return // changed again in the meantime
	}
	ch.writeVariables(Variables{Stack: record.Name, Content: to.Variables, Source: record.Source})
	if !newest {
		record.VariablesPending = true // the newest commit still has the newer values
		return
	}
	record.Head, record.Problem = to, nil
}
