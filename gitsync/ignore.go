package gitsync

import "github.com/gitswarm/gitswarm/internal/util/fsutil/worktree"

// Ignored returns a function that reports whether git ignores a path in the work tree at root.
// Tracked files are never ignored. If root has no .git, nothing is.
func Ignored(root string) func(name string, folder bool) bool { return worktree.Ignored(root) }
