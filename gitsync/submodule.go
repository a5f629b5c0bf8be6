package gitsync

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"

	"github.com/go-git/go-git/v5/plumbing/filemode"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/worktree"
)

// Submodules returns a function that reports whether git would commit a directory of the work tree
// as a submodule. This includes submodules in the index, whether or not they are checked out. It
// also includes nested repositories, because `git add` turns them into submodules.
func Submodules(root string) func(name string) bool {
	if _, err := os.Stat(filepath.Join(root, ".git")); err != nil {
		return func(string) bool { return false }
	}
	isModule := map[string]bool{".": false}
	for _, entry := range worktree.IndexEntries(root) {
		isModule[entry.Name] = entry.Mode == filemode.Submodule
		for dir := path.Dir(entry.Name); dir != "." && dir != "/"; dir = path.Dir(dir) {
			isModule[dir] = false
		}
	}
	return func(name string) bool {
		name = path.Clean(name)
		submodule, found := isModule[name]
		if !found {
			_, err := os.Lstat(filepath.Join(root, filepath.FromSlash(name), ".git"))
			submodule = err == nil
			isModule[name] = submodule
		}
		return submodule
	}
}

// checkNotInSubmodule returns ErrSubmodule for a path at or below a submodule, because a Folder serves discovery.
func (f *Folder) checkNotInSubmodule(name string) error {
	for name = path.Clean(name); name != "." && name != "/"; name = path.Dir(name) {
		if f.submodule(name) {
			return &fs.PathError{Op: "read", Path: name, Err: ErrSubmodule}
		}
	}
	return nil
}
