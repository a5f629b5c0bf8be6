package gitsync

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"path"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// The cluster stores a stack under its name, also if it is refused. Every stack therefore gets a valid name of its
// own, whatever is wrong with it, so that its refusal concerns no other stack.

// knows reports whether a stack of this name was accepted from a directory.
func (s Search) knows(name swarm.StackName, dir string) bool {
	known, found := s.Known[name]
	return found && known == dir
}

// assignUniqueNames sorts stacks by name. Of those that want the same one, it refuses all but the one that has the
// best claim to it, if there is one.
func assignUniqueNames(found []Found, s Search) {
	recoverNames(found, s)
	claim := func(f Found) int { return slices.Index([]bool{s.knows(f.Name, f.Dir), !f.guessed, true}, true) }
	slices.SortStableFunc(found, func(a, b Found) int {
		if a.Name != b.Name {
			return cmp.Compare(a.Name, b.Name)
		}
		return cmp.Or(cmp.Compare(claim(a), claim(b)), cmp.Compare(a.Dir, b.Dir))
	})

	owners := make(map[swarm.StackName]*Found, len(found))
	var nameless []*Found
	for i := range found {
		stack := &found[i]
		owner := owners[stack.Name]
		if owner == nil && stack.Name != "" {
			owners[stack.Name] = stack
			continue
		}
		nameless = append(nameless, stack)
		if owner == nil || stack.guessed {
			continue // it is refused already
		}
		stack.refuseDuplicate(owner)
		if owner == &found[i-1] && claim(*owner) == claim(*stack) {
			owner.refuseDuplicate(stack)
		}
	}
	for _, stack := range nameless {
		for attempt := 0; stack.Name == "" || owners[stack.Name] != nil; attempt++ {
			stack.Name = placeholderName(*stack, s, attempt)
		}
		owners[stack.Name] = stack
		if first := &stack.Findings[0]; isListing(first.File) && stack.Dir != "" { // neither the name nor the file identifies the stack
			first.Text = shown(stack.Dir) + ": " + first.Text
		}
	}
	slices.SortFunc(found, func(a, b Found) int { return cmp.Compare(a.Name, b.Name) })
}

// recoverNames replaces a guessed name with that of the stack that runs from the same directory. That stack would
// otherwise count as removed.
func recoverNames(found []Found, s Search) {
	isLost := func(f Found) bool { return f.guessed && !s.knows(f.Name, f.Dir) }
	if !slices.ContainsFunc(found, isLost) {
		return
	}
	unclaimed := maps.Clone(s.Known)
	for _, stack := range found {
		if !isLost(stack) {
			delete(unclaimed, stack.Name)
		}
	}
	byDir := map[string][]swarm.StackName{}
	for _, name := range slices.Sorted(maps.Keys(unclaimed)) {
		byDir[unclaimed[name]] = append(byDir[unclaimed[name]], name)
	}
	for i, stack := range found {
		if names := byDir[stack.Dir]; isLost(stack) && len(names) > 0 {
			found[i].Name, byDir[stack.Dir] = names[0], names[1:]
		}
	}
}

// placeholderName names a refused stack that has no usable name. It is the same in each commit, and differs between
// the sources of a cluster.
func placeholderName(f Found, s Search, attempt int) swarm.StackName {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %d", s.Repository, s.Environment, f.Dir, attempt))
	return swarm.StackName(fmt.Sprintf("unnamed-%x", sum[:3]))
}

func (f *Found) refuseDuplicate(other *Found) {
	f.refuse(f.file, f.line, "name", fmt.Sprintf("stack name %q is also used by %s: give one of them a different `name:`", f.Name, shown(other.Dir)))
}

func isListing(file string) bool {
	return path.Base(file) == ListingFile || path.Base(file) == shortListingFile
}
