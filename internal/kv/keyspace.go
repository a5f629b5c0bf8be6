// Package kv defines the key-value store that applications reach through Consul's HTTP API: a
// stack's keys, sessions and locks, and the requests that read and change them.
//
// The package is the deterministic part of the store. It reads no clock and does no I/O, so every
// manager derives the same state from the Raft log. DESIGN.md describes the packages below it.
package kv

import (
	"iter"
	"strings"
	"time"

	"github.com/tidwall/btree"

	"github.com/gitswarm/gitswarm/swarm"
)

// entryOverhead is what a key counts toward the total size in addition to its name and value. It
// bounds the number of keys.
const entryOverhead = 128

// Entry is a key with its value. An Entry in a Keyspace is never modified.
type Entry struct {
	Key         string `cbor:"1,keyasint,omitempty"`
	Value       []byte `cbor:"2,keyasint,omitempty"`
	Flags       uint64 `cbor:"3,keyasint,omitempty"` // opaque; for the application
	Session     string `cbor:"4,keyasint,omitempty"` // holds the lock; empty if the key is not locked
	LockIndex   uint64 `cbor:"5,keyasint,omitempty"` // how often the lock has been acquired
	CreateIndex uint64 `cbor:"6,keyasint,omitempty"`
	ModifyIndex uint64 `cbor:"7,keyasint,omitempty"`
}

// Size returns the bytes that the entry counts toward its keyspace's total size.
func (e *Entry) Size() int64 { return int64(len(e.Key) + len(e.Value) + entryOverhead) }

// Session owns locks. When it expires is not part of the state: only the leader tracks renewals.
type Session struct {
	ID          string        `cbor:"1,keyasint,omitempty"`
	Name        string        `cbor:"2,keyasint,omitempty"`
	Task        swarm.TaskID  `cbor:"3,keyasint,omitempty"` // that created it
	Node        string        `cbor:"4,keyasint,omitempty"` // host name of that task's node
	TTL         time.Duration `cbor:"5,keyasint,omitempty"` // 0 means none
	LockDelay   time.Duration `cbor:"6,keyasint,omitempty"` // for which its locks cannot be acquired after it ends
	DeleteKeys  bool          `cbor:"7,keyasint,omitempty"` // its end deletes locked keys instead of releasing them
	NodeCheck   bool          `cbor:"8,keyasint,omitempty"` // without a TTL, it ends after Task does
	CreateIndex uint64        `cbor:"9,keyasint,omitempty"`

	// Boot is the node's swarm.NodeDescription.Instance when the session was created, if known. A task
	// keeps its ID when its node reboots, but the new container knows nothing of the session.
	Boot string `cbor:"10,keyasint,omitempty"`
}

// Header is the part of a Keyspace other than its keys and sessions.
type Header struct {
	Stack swarm.StackName `cbor:"1,keyasint,omitempty"`

	// Orphan is when the stack was removed, or when an operator wrote keys for a stack that did not
	// exist. The keyspace is deleted swarm.VolumeKept later.
	Orphan time.Time `cbor:"2,keyasint,omitzero"`

	Index        uint64 `cbor:"3,keyasint,omitempty"` // of the last write
	SessionIndex uint64 `cbor:"5,keyasint,omitempty"` // of the last change to the sessions

	Tombstones   []Tombstone `cbor:"6,keyasint,omitempty"` // oldest first; never modified in place
	EvictedIndex uint64      `cbor:"4,keyasint,omitempty"` // of the newest tombstone that is no longer kept
}

// Keyspace is one stack's keys and sessions. It is immutable: Apply returns a new Keyspace that
// shares the unchanged parts. The zero value is empty.
type Keyspace struct {
	Header
	size     int64
	entries  tree[*Entry]
	sessions tree[*Session]
	locks    tree[string]    // locked keys, by lockID
	delays   tree[time.Time] // cluster time until which a key cannot be locked
}

func lockID(session, key string) string { return session + "\x00" + key }

// Size returns the total size of all entries in bytes.
func (k *Keyspace) Size() int64 { return k.size }

// KeyCount returns the number of keys.
func (k *Keyspace) KeyCount() int { return k.entries.len() }

// SessionCount returns the number of sessions.
func (k *Keyspace) SessionCount() int { return k.sessions.len() }

// LockCount returns the number of locked keys.
func (k *Keyspace) LockCount() int { return k.locks.len() }

// Get returns the entry of a key, or nil.
func (k *Keyspace) Get(key string) *Entry { return k.entries.get(key) }

// Entries yields the entries whose keys have a prefix, sorted by key.
func (k *Keyspace) Entries(prefix string) iter.Seq[*Entry] { return k.entries.values(prefix) }

// Session returns the session with an ID, or nil.
func (k *Keyspace) Session(id string) *Session { return k.sessions.get(id) }

// Sessions yields all sessions, sorted by ID.
func (k *Keyspace) Sessions() iter.Seq[*Session] { return k.sessions.values("") }

// LockHolder returns the session that holds the lock on a key, or nil.
func (k *Keyspace) LockHolder(key string) *Session {
	if entry := k.Get(key); entry != nil {
		return k.Session(entry.Session)
	}
	return nil
}

// treeDegree is small, because every write copies the nodes on the path to its key.
const treeDegree = 8

// tree is a sorted copy-on-write map. The zero value is empty, and can be modified only after clone.
type tree[V any] struct{ m *btree.Map[string, V] }

// clone must not be called concurrently on the same tree. Reads may run at the same time.
func (t tree[V]) clone() tree[V] {
	if t.m == nil {
		return tree[V]{btree.NewMap[string, V](treeDegree)}
	}
	return tree[V]{t.m.Copy()}
}

func (t tree[V]) len() int {
	if t.m == nil {
		return 0
	}
	return t.m.Len()
}

func (t tree[V]) get(key string) (value V) {
	if t.m != nil {
		value, _ = t.m.Get(key)
	}
	return value
}

func (t tree[V]) all(prefix string) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		if t.m != nil {
			t.m.Ascend(prefix, func(key string, value V) bool { return strings.HasPrefix(key, prefix) && yield(key, value) })
		}
	}
}

func (t tree[V]) values(prefix string) iter.Seq[V] {
	return func(yield func(V) bool) {
		for _, value := range t.all(prefix) {
			if !yield(value) {
				return
			}
		}
	}
}
