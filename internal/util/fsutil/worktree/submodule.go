package worktree

import (
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/go-git/go-git/v5/plumbing/filemode"
	"github.com/go-git/go-git/v5/plumbing/format/index"
)

// MissingSubmodules returns the paths of the work tree's submodules, nested ones included, that are
// not checked out.
func MissingSubmodules(root string) (missing []string) {
	for _, name := range submodulePaths(IndexEntries(root)) {
		dir := filepath.Join(root, filepath.FromSlash(name))
		if info, err := os.Lstat(dir); err == nil && !info.IsDir() { // a symlink could form a cycle
			continue
		}
		if entries, _ := os.ReadDir(dir); len(entries) == 0 {
			missing = append(missing, name)
			continue
		}
		for _, nested := range MissingSubmodules(dir) {
			missing = append(missing, path.Join(name, nested))
		}
	}
	return missing
}

func submodulePaths(entries []*index.Entry) (names []string) {
	for _, entry := range entries {
		if entry.Mode == filemode.Submodule {
			names = append(names, entry.Name)
		}
	}
	return names
}

// gitDir returns the git directory of a work tree. In a submodule, .git is a file that names it.
func gitDir(root string) string {
	dotGit := filepath.Join(root, ".git")
	text, _ := os.ReadFile(dotGit) // fails for a directory
	dir, found := strings.CutPrefix(strings.TrimSpace(string(text)), "gitdir: ")
	if !found {
		return dotGit
	}
	return absoluteIn(root, dir)
}

// commonDir returns the git directory that a linked work tree shares with its repository, or else gitDir.
func commonDir(root string) string {
	dir := gitDir(root)
	text, _ := os.ReadFile(filepath.Join(dir, "commondir")) // only a linked work tree has it
	return absoluteIn(dir, strings.TrimSpace(string(text)))
}

func absoluteIn(dir, name string) string {
	if filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(dir, name)
}
