package gitsync

import (
	"context"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/go-git/go-git/v5/plumbing"
)

// Listing a directory of a partial commit fetches its files. A reader that lists one directory after another
// would need a request for each, so after several, everything below their common parent is fetched at once.

// maxCountedDirectories bounds the memory of a readAhead.
const maxCountedDirectories = 10_000

// A readAhead counts the fetches that listings have caused below each directory.
type readAhead struct {
	mu      sync.Mutex
	fetches map[plumbing.Hash]int
}

// readAheadAfter returns the number of fetches after which a directory is fetched whole. It falls faster with
// depth than the listings on the way there add to the count, so that the deepest busy directory is chosen.
func readAheadAfter(depth int) int {
	if depth == 0 {
		return 64
	}
	return max(16-2*depth, 4)
}

// count records a fetch in the last of some nested directories, which begin with the root. It returns the one
// to fetch whole, if any.
func (a *readAhead) count(dirs []plumbing.Hash) (whole plumbing.Hash, found bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.fetches == nil || len(a.fetches) > maxCountedDirectories {
		a.fetches = map[plumbing.Hash]int{}
	}
	for _, dir := range dirs {
		a.fetches[dir]++
	}
	for depth, dir := range slices.Backward(dirs) {
		if count := a.fetches[dir]; count >= readAheadAfter(depth) {
			for _, above := range dirs[:depth+1] { // to them, it is a single fetch
				a.fetches[above] -= count - 1
			}
			return dir, true
		}
	}
	return whole, false
}

// provideListed provides the files directly in the directory at a path without links.
func (t *Tree) provideListed(dir string, from *objects, entries []Entry) error {
	s, ids := from.promising(), fileIDs(entries)
	if s == nil || !slices.ContainsFunc(ids, func(id plumbing.Hash) bool { return !from.isPresent(id) }) {
		return nil
	}
	dirs, above := []plumbing.Hash{t.root}, ""
	for name := range strings.FieldsFuncSeq(dir, func(r rune) bool { return r == '/' }) {
		above = path.Join(above, name)
		if _, found, err := t.findOwn(above); err == nil {
			dirs = append(dirs, found.hash)
		}
	}
	if whole, found := s.readAhead.count(dirs); found {
		below, _ := t.filesBelow(context.Background(), whole) // the listing does not depend on them
		ids = append(ids, below...)
	}
	return from.provide(ids...)
}
