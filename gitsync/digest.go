package gitsync

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// Digest names what is at paths, links followed: equal digests, equal content.
// A path that ends in a slash stands for all below it; without one, a folder
// counts for being there. What a tree does not hold counts as absent. It fails
// if the repository is damaged.
//
// It fetches nothing. A path in a submodule counts only if it ends in a slash, and then stands for
// the pinned commit, so a reader of the submodule "lib" lists "lib/".
func (t *Tree) Digest(paths []string) (swarm.Digest, error) {
	sum := sha256.New()
	for _, path := range paths {
		_, entry, err := t.findOwn(relative(path))
		what := entry.Mode.String() + entry.hash.String()
		switch {
		case errors.Is(err, errDamaged), errors.Is(err, ErrNotFetched):
			return "", t.failed(path, err)
		case errors.Is(err, fs.ErrNotExist):
			what = "absent"
		case errors.Is(err, ErrSubmodule):
			if !strings.HasSuffix(path, "/") {
				what = inSubmodule
			}
		case err != nil:
			what = err.Error()
		case entry.IsDir() && !strings.HasSuffix(path, "/"):
			what = "folder"
		}
		fmt.Fprintf(sum, "%s\x00%s\x00", path, what)
	}
	return swarm.Digest("sha256:" + hex.EncodeToString(sum.Sum(nil))), nil
}

// inSubmodule is part of stored digests. With another text, an upgrade would deploy the stacks that
// earlier releases refused for a path in a submodule, without a commit or an approval.
const inSubmodule = "is a submodule, and submodules are not supported: commit its files to this repository"

// relative makes "/", which stands for the whole tree, a path of it.
func relative(path string) string {
	if path == "/" {
		return ""
	}
	return path
}

// Fewer says by at most limit paths what all of them say: those below a folder
// that counts with all below it are left out, and if there are still too many,
// folders stand for their files.
func Fewer(paths []string, limit int) []string {
	for {
		paths = withoutCovered(paths)
		if len(paths) <= limit {
			return paths
		}
		for i, path := range paths {
			folder, _, deep := cutLast(strings.TrimSuffix(path, "/"))
			if paths[i] = "/"; deep {
				paths[i] = folder + "/"
			}
		}
	}
}

func cutLast(path string) (folder, name string, found bool) {
	i := strings.LastIndexByte(path, '/')
	if i < 0 {
		return "", path, false
	}
	return path[:i], path[i+1:], true
}

// withoutCovered leaves out what a path ending in a slash stands for.
func withoutCovered(paths []string) []string {
	folders := map[string]bool{}
	for _, path := range paths {
		if strings.HasSuffix(path, "/") {
			folders[path] = true
		}
	}
	covered := func(path string) bool {
		if folders["/"] {
			return path != "/"
		}
		for i := range len(path) - 1 {
			if path[i] == '/' && folders[path[:i+1]] {
				return true
			}
		}
		return folders[path+"/"]
	}
	fewer := slices.DeleteFunc(slices.Clone(paths), covered)
	slices.Sort(fewer)
	return slices.Compact(fewer)
}
