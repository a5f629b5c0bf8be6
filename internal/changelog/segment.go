package changelog

import (
	"hash/crc32"
	"iter"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// DefaultRetention is how long ended changes and audit events are kept, unless the cluster's settings differ.
const DefaultRetention = 365 * 24 * time.Hour

// The sizes of a full segment.
const (
	SegmentParts  = 128
	SegmentEvents = 500
)

// Archive locates all retained records, in memory or in segments. *store.View implements it.
type Archive interface {
	Change(ID) (Change, bool)
	ChangesUnder(key string) iter.Seq[*Change]
	Segments() []*Segment
	ArchivedKeys() KeySet
}

// Segment describes a blob of archived changes or audit events. It is all that remains of them in memory.
type Segment struct {
	Blob  swarm.Digest `cbor:"1,keyasint,omitempty"`
	Audit bool         `cbor:"2,keyasint,omitempty"` // it holds audit events instead of changes
	Size  int          `cbor:"3,keyasint,omitempty"` // in bytes, before compression

	// First and Last bound the IDs of its changes, or the Raft indexes of its events. Changes are not
	// archived in order, so their ranges may overlap.
	First uint64 `cbor:"4,keyasint,omitempty"`
	Last  uint64 `cbor:"5,keyasint,omitempty"`

	Newest time.Time `cbor:"6,keyasint,omitzero"`
	Keys   KeySet    `cbor:"7,keyasint,omitempty"` // the Keys of its changes, or the stacks of its events

	// PageOf is the key whose first page of history the blob holds. Such a blob has only copies of records,
	// is not compressed, and has no Keys.
	PageOf string `cbor:"8,keyasint,omitempty"`
}

// KeySet is a sorted set of hashed keys. A collision only costs a needless read.
type KeySet []uint32

// NewKeySet returns the set of the given keys.
func NewKeySet(keys []string) (set KeySet) {
	for _, key := range keys {
		set = append(set, crc32.ChecksumIEEE([]byte(key)))
	}
	slices.Sort(set)
	return slices.Compact(set)
}

// Union returns the keys of both sets. It may reuse the memory of s.
func (s KeySet) Union(other KeySet) KeySet {
	for _, hash := range other {
		if at, found := slices.BinarySearch(s, hash); !found {
			s = slices.Insert(s, at, hash)
		}
	}
	return s
}

// Overlaps reports whether the sets may have a key in common.
func (s KeySet) Overlaps(other KeySet) bool {
	for _, hash := range other {
		if _, found := slices.BinarySearch(s, hash); found {
			return true
		}
	}
	return false
}

// SourceKey is the key of the commits of a source that were refused as a whole. No stack has such a key.
func SourceKey(source swarm.SourceID) string { return "/" + string(source) }

// Keys returns the keys under which history lists the change; see KeyOf and SourceKey.
func (c Change) Keys() (keys []string) {
	if c.Refusal != "" {
		return []string{SourceKey(c.Source)}
	}
	for _, part := range c.Parts {
		if part.Key != "" {
			keys = append(keys, part.Key)
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// Archival removes records from memory, and segments from the archive.
type Archival struct {
	Changes []ID           `cbor:"1,keyasint,omitempty"`
	Audits  uint64         `cbor:"2,keyasint,omitempty"` // the audit events up to this Raft index
	Into    *Segment       `cbor:"3,keyasint,omitempty"` // holds these records; nil if they have expired
	Drop    []swarm.Digest `cbor:"4,keyasint,omitempty"`
	Pages   []Segment      `cbor:"5,keyasint,omitempty"` // to add; see Segment.PageOf
}
