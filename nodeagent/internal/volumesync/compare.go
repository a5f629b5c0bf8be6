package volumesync

import (
	"cmp"
	"context"
)

// A match pairs a name in the source with what the copy has.
type match struct {
	now *entry // nil if the name was removed
	old *entry // the copy's entry with that name, or nil

	base    *entry // the copy's file to update, or nil if a new one is needed
	moved   bool   // base does not have that name yet
	aliasOf string // an earlier name of the same file, if there is one
}

// mustRead reports whether the contents of the file have to be read.
func (m match) mustRead() bool {
	return m.now != nil && m.now.regular() && m.aliasOf == "" && !m.now.unchangedSince(m.base)
}

// compare visits the names in a copy and its source, in order. It skips the contents of a
// directory that no longer exists.
func compare(ctx context.Context, copied, source *list, visit func(match) error) error {
	old, now := copied.cursor(), source.cursor()
	removedDir := ""
	for (old.entry != nil || now.entry != nil) && old.err == nil && now.err == nil {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if old.entry != nil && isBelow(old.entry.path, removedDir) {
			old.next()
			continue
		}
		var m match
		order := compareHeads(old.entry, now.entry)
		if order <= 0 {
			m.old = old.entry
			old.next()
		}
		if order >= 0 {
			m.now = now.entry
			if err := m.findBase(copied, source, now.offset); err != nil {
				return err
			}
			now.next()
		}
		if m.old != nil && m.old.isDir() && (m.now == nil || !m.now.isDir()) {
			removedDir = m.old.path
		}
		if err := visit(m); err != nil {
			return err
		}
	}
	return cmp.Or(old.err, now.err)
}

// compareHeads orders the current entries of two cursors. An ended cursor is last.
func compareHeads(a, b *entry) int {
	switch {
	case a == nil:
		return 1
	case b == nil:
		return -1
	}
	return comparePaths(a.path, b.path)
}

// findBase chooses the file in the copy that m.now, at the given offset in source, is compared
// with. No file is chosen twice.
func (m *match) findBase(copied, source *list, offset int64) error {
	if m.now.isDir() {
		return nil
	}
	first, _, err := source.first(m.now.id)
	if err != nil {
		return err
	}
	if first != offset {
		original, err := source.at(first)
		m.aliasOf = original.path
		return err
	}

	inPlace := m.old != nil && m.old.id == m.now.id
	if inPlace && !m.old.alias {
		m.base = m.old
		return nil
	}
	at, found, err := copied.first(m.now.id)
	if err != nil {
		return err
	}
	if found {
		m.moved = !inPlace
		m.base, err = copied.at(at)
		return err
	}

	// A file that was replaced by a rename often has similar contents.
	if m.now.regular() && m.old != nil && m.old.regular() && !m.old.alias {
		if _, elsewhere, err := source.first(m.old.id); err != nil || elsewhere {
			return err
		}
		m.base = m.old
	}
	return nil
}
