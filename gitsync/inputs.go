package gitsync

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/gitswarm/gitswarm/policy/rulefile"
	"github.com/gitswarm/gitswarm/swarm"
)

// maxInputs is the maximum number of input paths stored per stack. If a stack has more, their
// directories are stored instead of the individual files.
const maxInputs = 100

// InputsOf returns the repository paths that a stack is rendered from, along with a digest. The
// digest covers the content of those paths and the stack's settings.
func InputsOf(tree *Tree, f Found, reads []string) (swarm.Inputs, error) {
	paths := slices.Concat(reads, f.Files)
	for i, name := range paths {
		paths[i] = storablePath(name)
	}
	paths = Fewer(paths, maxInputs)
	content, err := tree.Digest(paths)
	if err != nil {
		return swarm.Inputs{}, err
	}
	sum := sha256.New()
	fmt.Fprintf(sum, "%s %q %q %q", content, f.Dir, f.Files, f.EnvFiles)
	for _, name := range slices.Sorted(maps.Keys(f.Variables)) {
		fmt.Fprintf(sum, " %s=%q", name, f.Variables[name])
	}
	if len(f.Profiles) > 0 {
		fmt.Fprintf(sum, " %q", f.Profiles)
	}
	if len(f.Findings) > 0 { // their cause may be in gitswarm.yaml or in another stack
		fmt.Fprintf(sum, " refused %q", f.Findings[0].Text)
	}
	return swarm.Inputs{Paths: paths, Digest: swarm.Digest("sha256:" + hex.EncodeToString(sum.Sum(nil)))}, nil
}

// storablePath returns name, or else the nearest directory above it whose path is valid UTF-8 and not too long.
func storablePath(name string) string {
	for len(name) > maxPath || !utf8.ValidString(name) {
		dir, _, _ := cutLast(strings.TrimSuffix(name[:min(len(name), maxPath)], "/"))
		name = dir + "/"
	}
	return name
}

// Same reports whether a and b have the same name, directory, files, profiles, variables and refusals.
func Same(a, b Found) bool {
	if !slices.EqualFunc(a.Findings, b.Findings, func(x, y swarm.Finding) bool { return x.Text == y.Text }) {
		return false
	}
	return a.Name == b.Name && a.Dir == b.Dir && slices.Equal(a.Files, b.Files) && slices.Equal(a.EnvFiles, b.EnvFiles) &&
		slices.Equal(a.Profiles, b.Profiles) && fmt.Sprint(a.Variables) == fmt.Sprint(b.Variables)
}

// Touches reports whether the changed paths can affect how a stack renders. The reads argument
// lists the paths that the stack was loaded from; an entry that ends in a slash matches everything
// in that directory. A changed submodule affects every path in it.
func Touches(changed []string, found Found, reads []string) bool {
	for _, p := range changed {
		if slices.Contains(found.Files, p) || slices.Contains(reads, p) {
			return true
		}
		if slices.ContainsFunc(reads, func(read string) bool {
			below, found := strings.CutPrefix(read, p)
			return read == "/" || strings.HasSuffix(read, "/") && strings.HasPrefix(p, read) || found && strings.HasPrefix(below, "/")
		}) {
			return true
		}
	}
	return false
}

// Listings returns the paths of the files that define a source's stacks and its policy rules.
func Listings(source string) []string {
	return []string{path.Join(source, ListingFile), path.Join(source, shortListingFile), rulefile.Folder + "/"}
}
