package worktree

import (
	"cmp"
	"os"
	"path/filepath"
)

// FindUnpacked is Find for a repository that may have been unpacked from an archive, and so has no .git. Its
// root is then the nearest directory with policies. Otherwise it is one above the path that has a gitswarm.yaml,
// or the working directory if the path is further below that.
func FindUnpacked(path string) (root, rel string, err error) {
	root, rel, err = Find(path)
	if err != nil || repositoryRoot(root) != "" {
		return root, rel, err
	}
	absolute := filepath.Join(root, rel)
	working, _ := os.Getwd() // it is only a hint
	if below, err := filepath.Rel(working, root); err != nil || !filepath.IsLocal(below) || working == filepath.Dir(working) {
		working = root
	}
	root = cmp.Or(nearestWith(absolute, ".gitswarm/policies"), nearestWith(root, "gitswarm.yaml"), working)
	rel, err = filepath.Rel(root, absolute)
	return root, filepath.ToSlash(rel), err
}
