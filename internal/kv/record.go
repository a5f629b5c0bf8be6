package kv

import (
	"iter"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Record is one part of a keyspace in a snapshot. Exactly one field besides Stack is set.
type Record struct {
	Stack   swarm.StackName `cbor:"1,keyasint,omitempty"`
	Header  *Header         `cbor:"2,keyasint,omitempty"`
	Session *Session        `cbor:"3,keyasint,omitempty"`
	Entry   *Entry          `cbor:"4,keyasint,omitempty"`
	Delay   *LockDelay      `cbor:"5,keyasint,omitempty"`
}

// LockDelay keeps a key from being locked until a time.
type LockDelay struct {
	Key   string    `cbor:"1,keyasint,omitempty"`
	Until time.Time `cbor:"2,keyasint,omitzero"`
}

// Records yields the keyspace as records, the header first. Equal keyspaces yield equal records.
func (k *Keyspace) Records() iter.Seq[Record] {
	return func(yield func(Record) bool) {
		if !yield(Record{Stack: k.Stack, Header: &k.Header}) {
			return
		}
		for session := range k.Sessions() {
			if !yield(Record{Stack: k.Stack, Session: session}) {
				return
			}
		}
		for entry := range k.Entries("") {
			if !yield(Record{Stack: k.Stack, Entry: entry}) {
				return
			}
		}
		for key, until := range k.delays.all("") {
			if !yield(Record{Stack: k.Stack, Delay: &LockDelay{key, until}}) {
				return
			}
		}
	}
}

// NewKeyspace returns an empty keyspace that records can be loaded into.
func NewKeyspace(header Header) *Keyspace { return (&Keyspace{Header: header}).clone() }

// Load adds a record to a keyspace from NewKeyspace that is not shared yet.
func (k *Keyspace) Load(r Record) {
	switch {
	case r.Session != nil:
		k.sessions.m.Set(r.Session.ID, r.Session)
	case r.Entry != nil:
		k.replace(nil, r.Entry)
	case r.Delay != nil:
		k.delays.m.Set(r.Delay.Key, r.Delay.Until)
	}
}
