package gitsync

import (
	"path"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// overrides reports whether a file is meant to be merged into another. Either it cannot run by itself, or it
// is named like compose.prod.yaml and redefines a service of the compose.yaml next to it.
func (all *surroundings) overrides(file composeFile) bool {
	if file.partial {
		return true
	}
	main, found := all.mains[file.dir]
	stem := strings.TrimSuffix(main.path, path.Ext(main.path))
	if !found || main.path == file.path || !strings.HasPrefix(file.path, stem) || bothUsual(main, file) {
		return false
	}
	defined := make(map[string]bool, len(main.services))
	for _, name := range main.services {
		defined[name] = true
	}
	return slices.ContainsFunc(file.services, func(name string) bool { return defined[name] })
}

// Unused returns PassedOver without the files and submodules that a stack includes, extends, mounts or builds.
// Only loading can tell which those are, so reads has the paths that each stack was loaded from.
func (d Discovered) Unused(reads func(Found) []string) []swarm.Finding {
	if len(d.PassedOver) == 0 {
		return nil
	}
	reached := map[string]bool{} // paths that were read, and their parents
	trees := map[string]bool{}   // directories that were read as a whole; false if only by stacks inside them
	for _, stack := range d.Stacks {
		for _, read := range reads(stack) {
			name, isTree := strings.CutSuffix(read, "/")
			if isTree { // with `.:/app`, the files next to a stack may still be other stacks
				trees[name] = trees[name] || name != "" && !strings.HasPrefix(stack.Dir+"/", read)
			}
			for ; name != "" && !reached[name]; name = parent(name) {
				reached[name] = true
			}
		}
	}
	return slices.DeleteFunc(slices.Clone(d.PassedOver), func(f swarm.Finding) bool {
		if f.Rule != discoveryRule {
			return false
		}
		mayBeStack := false
		for dir := f.File; dir != ""; {
			dir = parent(dir)
			foreign, read := trees[dir]
			if foreign || read && !isYAML(f.File) {
				return true
			}
			mayBeStack = mayBeStack || read && f.Class == swarm.Warned
		}
		return reached[f.File] && !mayBeStack
	})
}
