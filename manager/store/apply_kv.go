package store

import (
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/gitswarm/gitswarm/internal/kv"
	"github.com/gitswarm/gitswarm/swarm"
)

// tableKeyspaces has one row per stack that has written to the key-value store.
const tableKeyspaces = "keyspaces"

// writeKV is a batch of independent writes to the key-value store. The limits are part of the
// command, so that a build with other defaults replays it the same way.
type writeKV struct {
	Limits swarm.KVLimits `cbor:"1,keyasint,omitzero"`
	Writes []kv.Write     `cbor:"2,keyasint,omitempty"`
}

// kvChange is what one write changed in a keyspace.
type kvChange struct {
	stack  swarm.StackName
	scopes []kv.Scope
}

// Keyspace returns a stack's keyspace, which is empty if the stack has never written to it.
func (v *View) Keyspace(stack swarm.StackName) *kv.Keyspace {
	keyspace, _ := keyspaceIn(v.txn, stack)
	return keyspace
}

// Keyspaces returns the keyspaces that have been written to, sorted by stack.
func (v *View) Keyspaces() []*kv.Keyspace {
	return slices.Collect(each[kv.Keyspace](v.txn, tableKeyspaces, byID))
}

func keyspaceIn(txn *memdb.Txn, stack swarm.StackName) (_ *kv.Keyspace, exists bool) {
	keyspace, exists := get[kv.Keyspace](txn, tableKeyspaces, string(stack))
	keyspace.Stack = stack
	return &keyspace, exists
}

// writeKV applies each write. It marks no stack, so no control loop wakes up for an application's writes.
func (ch *change) writeKV(batch writeKV) {
	written := map[swarm.StackName]*kv.Batch{} // each row is stored once, however many writes it gets
	for _, w := range batch.Writes {
		keyspace := written[w.Stack]
		if keyspace == nil {
			keyspace = &kv.Batch{Keyspace: ch.keyspaceFor(w)}
		}
		if keyspace.Keyspace == nil {
			ch.marks.kvResponses = append(ch.marks.kvResponses, kv.Response{Failed: []*kv.Error{kv.Errorf(kv.NotFound, "stack %s does not exist", w.Stack)}})
			continue
		}
		response, changed := keyspace.Apply(w, ch.index, ch.now, batch.Limits)
		ch.marks.kvResponses = append(ch.marks.kvResponses, response)
		if len(changed) > 0 {
			written[w.Stack] = keyspace
			ch.marks.kv = append(ch.marks.kv, kvChange{w.Stack, changed})
		}
	}
	for _, keyspace := range written {
		put(ch.txn, tableKeyspaces, *keyspace.Keyspace)
	}
}

// keyspaceFor returns the keyspace that a write applies to, or nil if the write may not create it.
func (ch *change) keyspaceFor(w kv.Write) *kv.Keyspace {
	keyspace, exists := keyspaceIn(ch.txn, w.Stack)
	if _, deployed := get[swarm.StackRecord](ch.txn, tableStacks, string(w.Stack)); exists || deployed {
		return keyspace
	}
	if !w.Operator || w.Stack == "" {
		return nil
	}
	keyspace.Orphan = ch.now
	return keyspace
}

// dropKeyspace deletes the keys of a stack that no longer exists.
func (ch *change) dropKeyspace(stack swarm.StackName) {
	keyspace, exists := keyspaceIn(ch.txn, stack)
	if _, deployed := get[swarm.StackRecord](ch.txn, tableStacks, string(stack)); !exists || deployed {
		return
	}
	remove(ch.txn, tableKeyspaces, *keyspace)
	ch.marks.wholeKeyspace(stack)
	ch.event(swarm.Event{Kind: "volume", Stack: stack, Text: "the keys of stack " + string(stack) + " were deleted" + ch.byWhom()})
}

// dropKeyspaceWithVolumes deletes a removed stack's keys once its last volume has been given up.
// Keys that describe data, such as those of a database cluster, must not outlive it.
func (ch *change) dropKeyspaceWithVolumes(stack swarm.StackName) {
	if !slices.ContainsFunc(ch.view().VolumesOwnedBy(stack), swarm.KeptVolume.Current) {
		ch.dropKeyspace(stack)
	}
}

// orphanKeyspace ends the sessions of a removed stack, and keeps its keys as long as its volumes.
func (ch *change) orphanKeyspace(record swarm.StackRecord) {
	keyspace, exists := keyspaceIn(ch.txn, record.Name)
	if !exists || !keyspace.Orphan.IsZero() {
		return
	}
	if record.Preview != nil {
		ch.dropKeyspace(record.Name)
		return
	}
	var end kv.Write
	for session := range keyspace.Sessions() {
		end.Destroy = append(end.Destroy, session.ID)
	}
	keyspace, _, _ = keyspace.Apply(end, ch.index, ch.now, swarm.KVLimits{})
	if !record.Applied.Local() { // what `down` keeps never expires
		keyspace.Orphan = ch.now
	}
	put(ch.txn, tableKeyspaces, *keyspace)
	ch.marks.wholeKeyspace(record.Name)
}

// adoptKeyspace gives a stack the keys that were kept under its name. A preview never gets them.
func (ch *change) adoptKeyspace(record swarm.StackRecord) {
	if keyspace, _ := keyspaceIn(ch.txn, record.Name); !keyspace.Orphan.IsZero() && record.Preview == nil {
		keyspace.Orphan = time.Time{}
		put(ch.txn, tableKeyspaces, *keyspace)
	}
}

// renameKeyspace moves a renamed stack's keys and sessions.
func (ch *change) renameKeyspace(from, to swarm.StackName) {
	keyspace, exists := keyspaceIn(ch.txn, from)
	if !exists {
		return
	}
	remove(ch.txn, tableKeyspaces, *keyspace)
	keyspace.Stack = to
	put(ch.txn, tableKeyspaces, *keyspace)
	ch.marks.wholeKeyspace(from)
	ch.marks.wholeKeyspace(to)
}

func (m *marks) wholeKeyspace(stack swarm.StackName) {
	m.kv = append(m.kv, kvChange{stack, []kv.Scope{{Prefix: true}, {Sessions: true}}})
}

// loadKV adds a record of a snapshot to the state that is being read.
func loadKV(txn *memdb.Txn, record kv.Record) error {
	if record.Header != nil {
		return txn.Insert(tableKeyspaces, kv.NewKeyspace(*record.Header))
	}
	row, err := txn.First(tableKeyspaces, byID, string(record.Stack))
	keyspace, ok := row.(*kv.Keyspace)
	if err != nil || !ok {
		return errors.New("a key precedes its keyspace")
	}
	keyspace.Load(record)
	return nil
}
