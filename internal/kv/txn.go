package kv

import (
	"bytes"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Verb is the kind of an Op. The values are those of Consul's transaction API.
type Verb string

// The verbs that write.
const (
	OpSet        Verb = "set"
	OpCAS        Verb = "cas" // set, if Index is the key's ModifyIndex, or 0 and the key does not exist
	OpLock       Verb = "lock"
	OpUnlock     Verb = "unlock"
	OpDelete     Verb = "delete"
	OpDeleteCAS  Verb = "delete-cas"
	OpDeleteTree Verb = "delete-tree"
)

// The verbs that only read.
const (
	OpGet            Verb = "get"
	OpGetOrEmpty     Verb = "get-or-empty"
	OpGetTree        Verb = "get-tree"
	OpCheckIndex     Verb = "check-index"
	OpCheckSession   Verb = "check-session"
	OpCheckNotExists Verb = "check-not-exists"
)

func (v Verb) writes() bool {
	return slices.Contains([]Verb{OpSet, OpCAS, OpLock, OpUnlock, OpDelete, OpDeleteCAS, OpDeleteTree}, v)
}

func (v Verb) reads() bool {
	return slices.Contains([]Verb{OpGet, OpGetOrEmpty, OpGetTree, OpCheckIndex, OpCheckSession, OpCheckNotExists}, v)
}

// OnPrefix reports whether the key of an operation is a prefix.
func (v Verb) OnPrefix() bool { return v == OpGetTree || v == OpDeleteTree }

// Op is one operation of a transaction.
type Op struct {
	Verb    Verb   `cbor:"1,keyasint,omitempty"`
	Key     string `cbor:"2,keyasint,omitempty"`
	Value   []byte `cbor:"3,keyasint,omitempty"`
	Flags   uint64 `cbor:"4,keyasint,omitempty"`
	Index   uint64 `cbor:"5,keyasint,omitempty"`
	Session string `cbor:"6,keyasint,omitempty"`
}

func (op Op) validate() error {
	switch {
	case !op.Verb.writes() && !op.Verb.reads():
		return Errorf(Invalid, "unknown KV verb %.60q", op.Verb)
	case op.Key == "" && !op.Verb.OnPrefix():
		return Errorf(Invalid, "Missing key name")
	case op.Verb.writes() && strings.HasPrefix(op.Key, "/"):
		return Errorf(Invalid, "invalid key %.60q: must not begin with a slash", op.Key)
	case !isText(op.Session, maxNameSize):
		return Errorf(Invalid, "invalid session ID %.60q", op.Session)
	}
	return validateKey(op.Key)
}

// txn executes operations. If any of them writes, its Keyspace is a private clone.
type txn struct {
	*Keyspace
	now     time.Time
	limits  swarm.KVLimits
	changed []Scope
	results []*Entry
	size    int64 // of results
}

// run executes all operations. If any fails, the caller must discard the keyspace.
func (t *txn) run(ops []Op) Response {
	maxResult := t.Size() + 2*swarm.MaxKVValueSize // otherwise each operation could return everything
	var failed []*Error
	for i, op := range ops {
		err := t.execute(op)
		if t.size > maxResult {
			return Response{Failed: []*Error{{Code: TooLarge, Op: i, Message: "the result is too large: read each key only once"}}}
		}
		if err != nil {
			err.Op = i
			failed = append(failed, err)
		}
	}
	if failed != nil {
		return Response{Failed: failed}
	}
	return Response{Entries: t.results}
}

func (t *txn) execute(op Op) *Error {
	old := t.Get(op.Key)
	if err := t.check(op, old); err != nil {
		return err
	}
	switch op.Verb {
	case OpSet, OpCAS, OpLock, OpUnlock:
		return t.set(op, old)
	case OpDelete, OpDeleteCAS:
		if old != nil {
			t.replace(old, nil)
			t.recordDeletion(Scope{Key: op.Key})
		}
	case OpDeleteTree:
		doomed := slices.Collect(t.Entries(op.Key))
		for _, entry := range doomed {
			t.replace(entry, nil)
		}
		if len(doomed) > 0 {
			t.recordDeletion(Scope{Key: op.Key, Prefix: true})
		}
	case OpGet, OpGetOrEmpty:
		if old == nil {
			old = &Entry{Key: op.Key}
		}
		t.report(old)
	case OpGetTree:
		for entry := range t.Entries(op.Key) {
			t.report(entry)
		}
	case OpCheckIndex, OpCheckSession:
		t.report(withoutValue(*old))
	}
	return nil
}

// check tests an operation's precondition against the key's current entry, which may be nil.
func (t *txn) check(op Op, old *Entry) *Error {
	var current Entry
	if old != nil {
		current = *old
	}
	switch {
	case op.Verb == OpLock:
		return t.checkLock(op, current)
	case old == nil && slices.Contains([]Verb{OpGet, OpCheckIndex, OpCheckSession, OpUnlock}, op.Verb):
		return Errorf(Conflict, "key %q doesn't exist", op.Key)
	case old == nil && op.Verb == OpDeleteCAS: // succeeds, as in Consul
	case old != nil && op.Verb == OpCheckNotExists:
		return Errorf(Conflict, "key %q exists", op.Key)
	case (op.Verb == OpCAS || op.Verb == OpDeleteCAS || op.Verb == OpCheckIndex) && op.Index != current.ModifyIndex:
		return Errorf(Conflict, "index is stale: key %q has the modify index %d, not %d", op.Key, current.ModifyIndex, op.Index)
	case (op.Verb == OpUnlock || op.Verb == OpCheckSession) && (op.Session == "" || op.Session != current.Session):
		return Errorf(Conflict, "key %q is not locked by session %q", op.Key, op.Session)
	}
	return nil
}

func (t *txn) checkLock(op Op, current Entry) *Error {
	switch {
	case t.Session(op.Session) == nil:
		return Errorf(InvalidSession, "invalid session %q", op.Session) // Patroni matches the prefix
	case current.Session == op.Session:
		return nil
	case current.Session != "":
		return Errorf(Conflict, "key %q is locked by another session", op.Key)
	case t.now.Before(t.delays.get(op.Key)):
		return Errorf(Conflict, "key %q is in its lock delay", op.Key)
	}
	return nil
}

// set writes a value. Locks are advisory: a plain write succeeds on a locked key and keeps the lock.
func (t *txn) set(op Op, old *Entry) *Error {
	entry, oldSize := Entry{Key: op.Key, CreateIndex: t.Index}, int64(0)
	if old != nil {
		entry, oldSize = *old, old.Size()
	}
	if op.Verb == OpSet && old != nil && op.Flags == old.Flags && bytes.Equal(op.Value, old.Value) {
		t.report(withoutValue(entry)) // as in Consul, rewriting a value wakes no watch
		return nil
	}
	entry.Value, entry.Flags, entry.ModifyIndex = op.Value, op.Flags, t.Index
	switch {
	case op.Verb == OpUnlock:
		entry.Session = ""
	case op.Verb == OpLock && entry.Session == "":
		entry.Session = op.Session
		entry.LockIndex++
	}

	switch growth := entry.Size() - oldSize; {
	case growth <= 0: // allowed after a limit was lowered, so that locks keep working
	case int64(len(op.Value)) > t.limits.ValueSize:
		return Errorf(TooLarge, "the value of key %q has %d bytes, and the limit is %d", op.Key, len(op.Value), t.limits.ValueSize)
	case t.Size()+growth > t.limits.TotalSize:
		return Errorf(TooLarge, "the keyspace of stack %s has reached its limit of %d bytes: delete keys, or raise it with `gitswarm cluster set --kv-total-size`",
			t.Stack, t.limits.TotalSize)
	}
	t.replace(old, &entry)
	t.changed = append(t.changed, Scope{Key: op.Key})
	t.report(withoutValue(entry))
	return nil
}

func (t *txn) report(entry *Entry) {
	t.results = append(t.results, entry)
	t.size += entry.Size()
}

func withoutValue(entry Entry) *Entry {
	entry.Value = nil
	return &entry
}
