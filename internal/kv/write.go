package kv

import (
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Write is one atomic change to a keyspace, as it is stored in the Raft log. At most one of Ops,
// Create and Destroy is set.
type Write struct {
	Stack    swarm.StackName `cbor:"1,keyasint,omitempty"`
	Ops      []Op            `cbor:"2,keyasint,omitempty"`
	Create   *Session        `cbor:"3,keyasint,omitempty"`
	Destroy  []string        `cbor:"4,keyasint,omitempty"` // session IDs
	Operator bool            `cbor:"5,keyasint,omitempty"` // allowed even if the stack does not exist
}

// Apply returns the keyspace after a write, and what changed. If the write fails, the response reports
// why and the keyspace is k. Apply must not be called concurrently on the same keyspace.
//
// Each write gets its own index, which is at least that of its log entry. Indexes therefore keep
// growing after a restore, which raises the Raft index.
func (k *Keyspace) Apply(w Write, logIndex uint64, now time.Time, limits swarm.KVLimits) (*Keyspace, Response, []Scope) {
	b := Batch{Keyspace: k}
	response, changed := b.Apply(w, logIndex, now, limits)
	return b.Keyspace, response, changed
}

// Batch applies consecutive writes, which share one copy of the tree nodes that they change. The
// keyspace that it starts with stays unchanged. Later ones must not be kept until the last write is done.
type Batch struct {
	*Keyspace
	private bool // nothing else refers to the keyspace's trees
}

// Apply is Keyspace.Apply on the batch's keyspace.
func (b *Batch) Apply(w Write, logIndex uint64, now time.Time, limits swarm.KVLimits) (Response, []Scope) {
	t := &txn{now: now, limits: limits}
	if b.private && len(w.Ops) == 1 { // a single operation fails before it changes anything
		t.Keyspace = new(*b.Keyspace)
	} else {
		t.Keyspace = b.clone()
	}
	t.Index = max(b.Index+1, logIndex)
	var response Response
	switch {
	case w.Create != nil:
		response = t.createSession(*w.Create)
	case len(w.Destroy) > 0:
		t.destroySessions(w.Destroy)
	default:
		response = t.run(w.Ops)
	}
	if len(response.Failed) > 0 || len(t.changed) == 0 {
		return response, nil
	}
	if len(t.changed) > MaxOps { // each scope is compared with each watch while the log is being applied
		t.changed = []Scope{{Prefix: true}, {Sessions: true}}
	}
	b.Keyspace, b.private = t.Keyspace, true
	return response, t.changed
}

func (k *Keyspace) clone() *Keyspace {
	return &Keyspace{
		Header: k.Header, size: k.size,
		entries: k.entries.clone(), sessions: k.sessions.clone(), locks: k.locks.clone(), delays: k.delays.clone(),
	}
}

// replace swaps a key's entry and keeps the size and the lock index consistent. Either entry may be nil.
func (k *Keyspace) replace(old, entry *Entry) {
	if old != nil {
		k.size -= old.Size()
		if old.Session != "" {
			k.locks.m.Delete(lockID(old.Session, old.Key))
		}
	}
	if entry == nil {
		k.entries.m.Delete(old.Key)
		return
	}
	k.size += entry.Size()
	k.entries.m.Set(entry.Key, entry)
	if entry.Session != "" {
		k.locks.m.Set(lockID(entry.Session, entry.Key), entry.Key)
	}
}

func (t *txn) createSession(session Session) Response {
	if t.SessionCount() >= t.limits.Sessions {
		return Response{Failed: []*Error{Errorf(Throttled,
			"stack %s has reached its limit of %d sessions: destroy unused ones, or raise it with `gitswarm cluster set --kv-sessions`", t.Stack, t.limits.Sessions)}}
	}
	session.CreateIndex, t.SessionIndex = t.Index, t.Index
	t.sessions.m.Set(session.ID, &session)
	t.changed = append(t.changed, Scope{Sessions: true})
	return Response{Sessions: []*Session{&session}}
}

// destroySessions ends sessions and releases or deletes the keys that they have locked.
func (t *txn) destroySessions(ids []string) {
	t.pruneLockDelays()
	for _, id := range ids {
		session, ok := t.sessions.m.Delete(id)
		if !ok {
			continue
		}
		t.SessionIndex = t.Index
		t.changed = append(t.changed, Scope{Sessions: true})
		for _, key := range slices.Collect(t.locks.values(lockID(id, ""))) {
			old := t.Get(key)
			if session.DeleteKeys {
				t.replace(old, nil)
				t.recordDeletion(Scope{Key: key})
			} else {
				released := *old
				released.Session, released.ModifyIndex = "", t.Index
				t.replace(old, &released)
				t.changed = append(t.changed, Scope{Key: key})
			}
			if session.LockDelay > 0 {
				t.delays.m.Set(key, t.now.Add(session.LockDelay))
			}
		}
	}
}

func (t *txn) pruneLockDelays() {
	var over []string
	for key, until := range t.delays.all("") {
		if !t.now.Before(until) {
			over = append(over, key)
		}
	}
	for _, key := range over {
		t.delays.m.Delete(key)
	}
}
