package control

import (
	"cmp"

	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// KVChange changes the limits of the key-value store whose fields are not nil.
type KVChange struct {
	ValueSize, TotalSize         *int64
	WriteRate, Sessions, Watches *int
}

// Apply returns the changed limits.
func (c KVChange) Apply(l swarm.KVLimits) swarm.KVLimits {
	return swarm.KVLimits{
		ValueSize: *cmp.Or(c.ValueSize, &l.ValueSize), TotalSize: *cmp.Or(c.TotalSize, &l.TotalSize),
		WriteRate: *cmp.Or(c.WriteRate, &l.WriteRate), Sessions: *cmp.Or(c.Sessions, &l.Sessions), Watches: *cmp.Or(c.Watches, &l.Watches),
	}
}

// KVSession is a session of the key-value store.
type KVSession struct {
	ID    string   `json:"id"`
	Name  string   `json:"name,omitempty"`
	Task  string   `json:"task,omitempty" doc:"task that created the session"`
	Node  string   `json:"node,omitempty" doc:"hostname of that task's node"`
	TTL   string   `json:"ttl,omitempty"`
	Locks []string `json:"locks,omitempty" doc:"keys that the session has locked; only in the list of sessions"`
}

// KVKey describes a key without its value.
type KVKey struct {
	Key         string     `json:"key"`
	Size        int        `json:"size" doc:"bytes of the value"`
	Flags       uint64     `json:"flags"`
	ModifyIndex uint64     `json:"modifyIndex"`
	Lock        *KVSession `json:"lock,omitempty" doc:"session that holds the key's lock"`
}

// KVValue is a key with its value.
type KVValue struct {
	KVKey
	Value []byte `json:"value"`
}

// KVKeys is one page of a stack's keys.
type KVKeys struct {
	Keys   []KVKey         `json:"keys" doc:"sorted by key"`
	Total  int             `json:"total" doc:"number of matching keys on this page and the following ones"`
	Locked int             `json:"locked" doc:"how many of those are locked"`
	Usage  status.Keyspace `json:"usage"`
}

// KVPair is a key to write.
type KVPair struct {
	Key   string `json:"key"`
	Flags uint64 `json:"flags,omitempty"`
	Value []byte `json:"value,omitempty"`
}

// PutKeysRequest writes keys in order. It is not atomic: after a failure, the first ones may be written.
type PutKeysRequest struct {
	Keys []KVPair `json:"keys" minItems:"1" maxItems:"10000"`
	CAS  *uint64  `json:"cas,omitempty" doc:"write a single key only if this is its modify index; 0 means that it must not exist"`
}

// RemoveKeysRequest deletes keys.
type RemoveKeysRequest struct {
	Key     string `json:"key"`
	Recurse bool   `json:"recurse,omitempty" doc:"key is a prefix, and the empty one matches all keys"`
}

// KVLimits are each stack's limits in the key-value store, with defaults filled in.
type KVLimits struct {
	KVValueSize int64 `json:"kvValueSize,omitempty" doc:"bytes of one value"`
	KVTotalSize int64 `json:"kvTotalSize,omitempty" doc:"bytes of all keys and values"`
	KVWriteRate int   `json:"kvWriteRate,omitempty" doc:"writes per second"`
	KVSessions  int   `json:"kvSessions,omitempty"`
	KVWatches   int   `json:"kvWatches,omitempty" doc:"concurrent blocking queries"`
}
