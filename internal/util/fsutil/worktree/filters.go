package worktree

import (
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// A Filter returns a function that selects paths of the work tree at root. Target is the path that the user has named.
type Filter func(root, target string) func(name string, isDir bool) bool

// Uncommitted is the Filter of commands that predict what a commit will do. It selects what a commit would lack after
// `git add --all`: what git ignores, and directories with nothing else in them. If git ignores the target itself, it
// selects nothing, because nothing would remain.
func Uncommitted(root, target string) func(name string, isDir bool) bool {
	nothing := func(string, bool) bool { return false }
	if !isRepository(root) {
		return nothing
	}
	index := IndexEntries(root)
	tracked := trackedPaths(index)
	ignored := ignoredExcept(root, index, tracked)
	if info, err := os.Stat(filepath.Join(root, target)); err == nil && ignored(target, info.IsDir()) {
		return nothing
	}
	var absent func(name string, isDir bool) bool
	absent = func(name string, isDir bool) bool {
		if name = path.Clean(name); ignored(name, isDir) {
			return true
		}
		if !isDir || name == "." || tracked[name] {
			return false
		}
		entries, err := os.ReadDir(filepath.Join(root, filepath.FromSlash(name)))
		return err == nil && !slices.ContainsFunc(entries, func(e os.DirEntry) bool { return !absent(path.Join(name, e.Name()), e.IsDir()) })
	}
	return absent
}

// LocalData is the Filter for deploying local files. It selects ignored directories, and the ignored files of a
// directory that has only placeholders otherwise. Those are data from running the stack locally. It also selects
// an ignored override file, which has a developer's own settings.
func LocalData(root, _ string) func(name string, isDir bool) bool {
	ignored := Ignored(root)
	return func(name string, isDir bool) bool {
		if isIgnored := ignored(name, isDir); !isIgnored || isDir || isOverrideFile(name) {
			return isIgnored
		}
		entries, err := os.ReadDir(filepath.Join(root, filepath.FromSlash(path.Dir(name))))
		return err == nil && !slices.ContainsFunc(entries, func(e os.DirEntry) bool {
			placeholder, _ := swarm.Placeholder(e.Name())
			return !ignored(path.Join(path.Dir(name), e.Name()), e.IsDir()) && (e.IsDir() || !placeholder)
		})
	}
}

func isOverrideFile(name string) bool {
	base := strings.TrimPrefix(path.Base(name), "docker-")
	return base == "compose.override.yaml" || base == "compose.override.yml"
}
