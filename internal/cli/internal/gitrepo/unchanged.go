package gitrepo

import (
	"cmp"
	"context"
	"path"
	"strings"
)

// UnchangedDirs returns the tree IDs of the directories in which a work tree has exactly the files of a
// commit, by their paths from its root. A directory that contains a submodule counts as changed.
func UnchangedDirs(ctx context.Context, root, commit string) (map[string]string, error) {
	dirs, errDirs := gitIn(ctx, root, "ls-tree", "-z", "-r", "-d", "--end-of-options", commit)
	modified, errModified := gitIn(ctx, root, "diff", "-z", "--name-only", "--no-renames", "--end-of-options", commit, "--")
	untracked, errUntracked := gitIn(ctx, root, "ls-files", "-z", "--others", "--directory")
	if err := cmp.Or(errDirs, errModified, errUntracked); err != nil {
		return nil, err
	}
	trees, changed := map[string]string{}, strings.Split(modified+untracked, "\x00")
	for line := range strings.SplitSeq(dirs, "\x00") {
		entry, name, _ := strings.Cut(line, "\t")
		if _, id, isTree := strings.Cut(entry, " tree "); isTree {
			trees[name] = id
		} else {
			changed = append(changed, name)
		}
	}
	for _, name := range changed {
		for ; name != "."; name = path.Dir(name) {
			delete(trees, name)
		}
	}
	return trees, nil
}
