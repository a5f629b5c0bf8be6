// Package persistent has a map that may be read while another one is made from it, and
// says how two versions of a map or a list differ.
package persistent

import (
	"hash/maphash"
	"iter"
	"slices"
)

// Map is a map that others may read while the next one is made: Fork returns a map to
// be changed, which shares with the first all that stays. Two maps, one of which was
// made from the other, are compared by what differs alone. nil is an empty map.
//
// It is a tree by the hashes of the keys. What two maps share is never changed:
// each changes only the nodes that it made itself.
type Map[K comparable, V any] struct {
	root *node[K, V]
	made *byte // nodes with this mark are its own
	size int
}

// node has entries, or nodes below it.
type node[K comparable, V any] struct {
	made    *byte
	entries []Entry[K, V]
	below   *[fanOut]*node[K, V] // by the next bits of the hash
}

// Entry is a key with its value.
type Entry[K comparable, V any] struct {
	Key   K
	Value V
}

const (
	fanOut      = 4
	mostEntries = 16 // of a node
	hashDigits  = 32 // of two bits, by which a node finds the one below
)

var hashSeed = maphash.MakeSeed() // of the whole process: equal maps have equal trees

func hashOf[K comparable](key K) uint64 { return maphash.Comparable(hashSeed, key) }

// Fork returns a map to be changed in place of m, which stays as it is from now on.
func (m *Map[K, V]) Fork() *Map[K, V] {
	made := &Map[K, V]{made: new(byte)}
	if m != nil {
		made.root, made.size = m.root, m.size
	}
	return made
}

// Len returns the number of entries.
func (m *Map[K, V]) Len() int {
	if m == nil {
		return 0
	}
	return m.size
}

// Get returns the value of a key, if there is one.
func (m *Map[K, V]) Get(key K) (value V, there bool) {
	if m == nil {
		return value, false
	}
	return m.root.find(key, 0)
}

// find looks below a node that so many digits of the hash lead to.
func (n *node[K, V]) find(key K, depth int) (value V, there bool) {
	if n != nil && n.below != nil {
		for rest := hashOf(key) >> (2 * depth); n != nil && n.below != nil; rest /= fanOut {
			n = n.below[rest%fanOut]
		}
	}
	if n != nil {
		for i := range n.entries {
			if n.entries[i].Key == key {
				return n.entries[i].Value, true
			}
		}
	}
	return value, false
}

// Set gives a key a value. Only a map that Fork returned may be changed.
func (m *Map[K, V]) Set(key K, value V) {
	n, depth := m.leaf(key)
	if at := n.index(key); at >= 0 {
		n.entries[at].Value = value
		return
	}
	m.size++
	for len(n.entries) == mostEntries && depth < hashDigits {
		m.split(n, depth)
		n, depth = m.own(&n.below[hashOf(key)>>(2*depth)%fanOut]), depth+1
	}
	n.entries = append(n.entries, Entry[K, V]{key, value})
}

// Remove takes away a key, if it is there.
func (m *Map[K, V]) Remove(key K) {
	if _, there := m.Get(key); !there {
		return
	}
	n, _ := m.leaf(key)
	at := n.index(key)
	n.entries = slices.Delete(n.entries, at, at+1)
	if m.size--; m.size == 0 {
		m.root = nil
	}
}

func (n *node[K, V]) index(key K) int {
	return slices.IndexFunc(n.entries, func(e Entry[K, V]) bool { return e.Key == key })
}

// leaf returns the node whose entries the key belongs to, to be changed, and how
// deep it lies.
func (m *Map[K, V]) leaf(key K) (n *node[K, V], depth int) {
	n = m.own(&m.root)
	for hash := hashOf(key); n.below != nil; depth++ {
		n = m.own(&n.below[hash>>(2*depth)%fanOut])
	}
	return n, depth
}

// own returns a node that m may change, in place of the one there.
func (m *Map[K, V]) own(there **node[K, V]) *node[K, V] {
	old := *there
	if old != nil && old.made == m.made {
		return old
	}
	*there = &node[K, V]{made: m.made}
	if old != nil {
		(*there).entries = slices.Clone(old.entries)
		if old.below != nil {
			below := *old.below
			(*there).below = &below
		}
	}
	return *there
}

// split moves a node's entries to nodes below it.
func (m *Map[K, V]) split(n *node[K, V], depth int) {
	n.below = new([fanOut]*node[K, V])
	for _, e := range n.entries {
		to := m.own(&n.below[hashOf(e.Key)>>(2*depth)%fanOut])
		to.entries = append(to.entries, e)
	}
	n.entries = nil
}

// All returns the entries in no order.
func (m *Map[K, V]) All() iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		if m != nil {
			m.root.each(yield)
		}
	}
}

func (n *node[K, V]) each(yield func(K, V) bool) bool {
	if n == nil {
		return true
	}
	for _, e := range n.entries {
		if !yield(e.Key, e.Value) {
			return false
		}
	}
	if n.below != nil {
		for _, next := range n.below {
			if !next.each(yield) {
				return false
			}
		}
	}
	return true
}

// Differences lists what is only in have and what is only in want, in no order. A
// key with two values is in both lists.
func Differences[K, V comparable](want, have *Map[K, V]) (gone, come []Entry[K, V]) {
	var left, right *node[K, V]
	if want != nil {
		left = want.root
	}
	if have != nil {
		right = have.root
	}
	return lacking(right, left, 0, nil), lacking(left, right, 0, nil)
}

// lacking adds to all what n has and other has not.
func lacking[K, V comparable](n, other *node[K, V], depth int, all []Entry[K, V]) []Entry[K, V] {
	if n == other || n == nil {
		return all
	}
	if n.below != nil {
		for i, next := range n.below {
			beside := other
			if other != nil && other.below != nil {
				beside = other.below[i]
			}
			all = lacking(next, beside, depth+1, all)
		}
		return all
	}
	for _, e := range n.entries {
		if value, there := other.find(e.Key, depth); !there || value != e.Value {
			all = append(all, e)
		}
	}
	return all
}

// Reuse returns want if there has the same, so that they are compared at once
// the next time, and are kept once.
func Reuse[K, V comparable](there, want *Map[K, V]) *Map[K, V] {
	if gone, come := Differences(want, there); len(gone)+len(come) > 0 {
		return there
	}
	return want
}
