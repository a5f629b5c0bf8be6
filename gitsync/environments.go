package gitsync

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// Environments lists those that a gitswarm.yaml has for a path, by name; none
// if there is no such file, or it can't be read.
func Environments(tree Files, at string) []string {
	at, err := treePath(at)
	if err != nil {
		return nil
	}
	all, _, err := readListing(tree, at, swarm.DiscoverAll)
	if err != nil {
		return nil
	}
	return slices.Sorted(maps.Keys(all.environments))
}

// infer returns the name of the environment that a search selects, or "" if nothing decides it. It
// never guesses: the wrong choice would deploy one environment's settings to another.
func (l *listing) infer(tree Files, file string, s Search) (string, error) {
	names := slices.Sorted(maps.Keys(l.environments))
	running := s.Infer && len(s.Known) > 0
	switch {
	case s.Environment != "":
		return s.Environment, nil
	case s.Infer && slices.Contains(names, s.Previous):
		return s.Previous, nil
	case len(names) == 1 && (!running || s.Previous == ""):
		return names[0], nil
	case !running:
		return "", nil
	}
	matches := slices.DeleteFunc(names, func(name string) bool {
		missing := maps.Clone(s.Known)
		for _, stack := range l.environments[name].find(tree, file, s) {
			delete(missing, stack.Name)
		}
		return len(missing) > 0
	})
	const selectOne = ", or select the environment with `gitswarm source set SOURCE --environment NAME`"
	known := plain(fmt.Sprint(slices.Sorted(maps.Keys(s.Known))), 200)
	switch len(matches) {
	case 0:
		return "", refusal(file, 1, "no environment lists all running stacks "+known+": list them under these names"+selectOne)
	case 1:
		return matches[0], nil
	}
	return "", refusal(file, 1, fmt.Sprintf("environments %s each list the running stacks %s: give the new environment's stacks another `name:`%s",
		plain(strings.Join(matches, " and "), 200), known, selectOne))
}
