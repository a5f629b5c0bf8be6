package store

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

const tableGenerated = "generated-variables"

// Generated refers to the generated variables of a stack. Unlike Variables, they have no versions, so
// nothing that restores an earlier revision can lose one.
type Generated struct {
	Stack   swarm.StackName `cbor:"1,keyasint,omitempty"`
	Preview string          `cbor:"2,keyasint,omitempty"` // the preview that the stack belongs to
	Source  swarm.SourceID  `cbor:"3,keyasint,omitempty"` // as in Variables
	Content swarm.Digest    `cbor:"4,keyasint,omitempty"` // secret blob
	Version uint64          `cbor:"5,keyasint,omitempty"` // index of the log entry that wrote it

	HostData bool      `cbor:"6,keyasint,omitempty"` // the stack has had data that the cluster does not track
	Orphan   time.Time `cbor:"7,keyasint,omitzero"`  // since when neither the stack nor its data exists
}

// PutGenerated replaces the generated variables of a stack, or removes them if Content is empty.
type PutGenerated struct {
	Next Generated `cbor:"1,keyasint,omitzero"`

	// Seen is the index of the view that Next is based on. The command is stale if the stack's variables
	// have changed since, or with Shares, those of any stack that it could share a value with.
	Seen   uint64 `cbor:"2,keyasint,omitempty"`
	Shares bool   `cbor:"3,keyasint,omitempty"`

	Summary string `cbor:"4,keyasint,omitempty"` // for the event, if any; never contains a value
}

// SameScope reports whether two stacks belong to the same environment or the same preview.
func (g Generated) SameScope(other Generated) bool {
	return g.Source == other.Source && g.Preview == other.Preview
}

// AllGenerated returns the generated variables of all stacks, sorted by stack.
func (v *View) AllGenerated() []Generated { return list[Generated](v.txn, tableGenerated, byID) }

// Generated returns the generated variables that a source's stack gets. Content is empty if it has none.
func (v *View) Generated(source swarm.SourceID, stack swarm.StackName, preview string) Generated {
	none := Generated{Stack: stack, Preview: preview, Source: source}
	stored, exists := get[Generated](v.txn, tableGenerated, variablesKey(stack, preview != ""))
	_, owned := v.Source(stored.Source)
	if !exists || preview != "" && !stored.SameScope(none) || owned && source != "" && source != stored.Source {
		return none
	}
	return stored
}

func (ch *change) putGenerated(p PutGenerated) error {
	next := p.Next
	if next.Stack == "" {
		return errors.New("put generated variables: stack name is required")
	}
	old, exists := get[Generated](ch.txn, tableGenerated, variablesKey(next.Stack, next.Preview != ""))
	overtakes := func(g Generated) bool { return g.Version > p.Seen && g.Version != ch.index }
	sharesWith := func(g Generated) bool { return g.SameScope(next) && overtakes(g) }
	if overtakes(old) || p.Shares && slices.ContainsFunc(ch.view().AllGenerated(), sharesWith) {
		return fmt.Errorf("generated variables of stack %q: %w", next.Stack, ErrStale)
	}
	if next.Version = ch.index; next.Content != "" {
		put(ch.txn, tableGenerated, next)
	} else if exists {
		remove(ch.txn, tableGenerated, old)
	}
	if p.Summary != "" {
		ch.event(swarm.Event{Kind: "operator", Stack: next.Stack, Text: p.Summary + ch.byWhom()})
	}
	return nil
}

// assignGenerated is assignVariables for generated variables.
func (ch *change) assignGenerated(stack swarm.StackName, from, to swarm.SourceID) {
	if stored := ch.view().Generated(from, stack, ""); stored.Content != "" && to != "" && stored.Source != to {
		stored.Source, stored.Version = to, ch.index
		put(ch.txn, tableGenerated, stored)
	}
}

// renameGenerated moves the generated variables of a stack to its new name. If that name has some, the
// revision that renames the stack has merged them already.
func (ch *change) renameGenerated(former swarm.StackRecord, to swarm.StackName) {
	preview := ""
	if former.Preview != nil {
		preview = former.Preview.Name
	}
	stored := ch.view().Generated(former.Of(), former.Name, preview)
	if stored.Content == "" {
		return
	}
	remove(ch.txn, tableGenerated, stored)
	if ch.view().Generated(former.Of(), to, preview).Content == "" {
		stored.Stack, stored.Version = to, ch.index
		put(ch.txn, tableGenerated, stored)
	}
}

// dropPreviewGenerated deletes the generated variables of a preview's stack, whose volumes go with it.
func (ch *change) dropPreviewGenerated(stack swarm.StackName) {
	if stored, exists := get[Generated](ch.txn, tableGenerated, variablesKey(stack, true)); exists {
		remove(ch.txn, tableGenerated, stored)
	}
}
