package kv

import "slices"

// maxTombstones is how many deletions a keyspace remembers. Older ones count as affecting every key.
const maxTombstones = 64

// Tombstone records the deletion of a key or a prefix, so that the index of a result grows when
// keys disappear from it.
type Tombstone struct {
	Key    string `cbor:"1,keyasint,omitempty"`
	Prefix bool   `cbor:"2,keyasint,omitempty"`
	Index  uint64 `cbor:"3,keyasint,omitempty"`
}

func (t Tombstone) scope() Scope { return Scope{Key: t.Key, Prefix: t.Prefix} }

// deleteIndex returns an index that is at least that of the last deletion within a scope.
func (h *Header) deleteIndex(scope Scope) uint64 {
	for _, tombstone := range slices.Backward(h.Tombstones) {
		if tombstone.scope().Overlaps(scope) {
			return tombstone.Index
		}
	}
	return h.EvictedIndex
}

// recordDeletion notes that the current write has deleted keys.
func (t *txn) recordDeletion(scope Scope) {
	t.changed = append(t.changed, scope)
	if t.EvictedIndex == t.Index {
		return // this write already counts as affecting every key
	}
	kept := slices.DeleteFunc(slices.Clone(t.Tombstones), func(old Tombstone) bool { return old.scope() == scope })
	if len(kept) == maxTombstones {
		t.EvictedIndex, kept = kept[0].Index, kept[1:]
	}
	t.Tombstones = append(kept, Tombstone{scope.Key, scope.Prefix, t.Index})
}
