package validate

import (
	"path"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/worktree"
)

// workTree presents a git work tree the way the cluster sees a commit, and marks the submodules that
// are not checked out. It caches directory listings, because stacks share their parent directories.
type workTree struct {
	compose.Tree
	missing  []string // submodules
	listings map[string][]compose.Entry
}

func newWorkTree(root string, ignored func(name string, isDir bool) bool) *workTree {
	return &workTree{
		Tree:     compose.FromWorkTree(root, ignored),
		missing:  worktree.MissingSubmodules(root),
		listings: map[string][]compose.Entry{},
	}
}

// Unwrap returns the underlying tree, which the Compose loader checks for Git LFS pointers and
// encrypted files.
func (t *workTree) Unwrap() compose.Tree { return t.Tree }

// ListsSorted marks the result of ReadDir as sorted, so that the Compose loader can skip sorting
// it.
func (*workTree) ListsSorted() {}

// ReadDir returns the entries of dir, sorted by name. The caller must not modify the result.
func (t *workTree) ReadDir(dir string) ([]compose.Entry, error) {
	if entries, cached := t.listings[dir]; cached {
		return entries, nil
	}
	entries, err := t.Tree.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	for i, entry := range entries {
		if entry.Kind == compose.KindFolder && slices.Contains(t.missing, path.Join(dir, entry.Name)) {
			entries[i].Kind = compose.KindSubmodule
		}
	}
	slices.SortFunc(entries, func(a, b compose.Entry) int { return strings.Compare(a.Name, b.Name) })
	t.listings[dir] = entries
	return entries, nil
}
