package gitsync

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/textfile"
	"github.com/gitswarm/gitswarm/swarm"
)

// ListingFile is the file that lists a repository's stacks.
const ListingFile = "gitswarm.yaml"

// shortListingFile is what it may be called as well.
const shortListingFile = "gitswarm.yml"

var errNoListing = errors.New("no gitswarm.yaml")

// listing is a gitswarm.yaml.
type listing struct {
	environments map[string]listedEnvironment
	networks     []Declared
	commitStatus *CommitStatus
	pullRequests *OnPullRequest
	imageUpdates *ImageUpdates
	previews     *Previews
	notes        []swarm.Finding // what of it is not read
}

// listedEnvironment is one environment, as written.
type listedEnvironment struct {
	stacks  []listed
	windows []swarm.Window
	refresh swarm.Refresh
}

// listed is one stack of an environment, as written.
type listed struct {
	path      string
	name      string
	files     []string
	envFiles  []string
	variables map[string]string
	profiles  []string
	after     []dependency
	line      int

	mistakes []swarm.Finding // in this entry; they refuse only its stack
}

// findListed reads the stacks that the nearest gitswarm.yaml lists.
func findListed(tree Files, at string, s Search) (d Discovered, err error) {
	all, file, err := readListing(tree, at, s.Rule)
	if err != nil {
		return d, err
	}
	if len(all.environments) == 0 {
		return d, errNoListing
	}
	if d.Environment, err = all.infer(tree, file, s); err != nil {
		return d, err
	}
	chosen, err := choose(all.environments, file, d.Environment)
	if err != nil {
		return d, err
	}

	base, order := parent(file), stackOrder{}
	for _, f := range chosen.find(tree, file, s) {
		if at == base || f.Dir == at || strings.HasPrefix(f.Dir, at+"/") {
			d.Stacks = append(d.Stacks, f)
		} else if f.Name != "" {
			order[f.Name] = &f // another source may deploy it
		}
	}
	s.Environment = d.Environment
	if err := finish(d.Stacks, s); err != nil {
		return d, err
	}
	for i, f := range d.Stacks {
		order[f.Name] = &d.Stacks[i]
	}
	d.Refresh, d.Deploy = chosen.refresh, order.deployRules(file, chosen.windows)
	return d, nil
}

// listingFiles are the files of a folder, or else of the tree's root, that may
// list stacks: the first one does.
func listingFiles(tree Files, at string) (files []string, err error) {
	for _, dir := range []string{at, ""} {
		for _, name := range []string{ListingFile, shortListingFile} {
			there, err := exists(tree, path.Join(dir, name))
			if err != nil {
				return nil, err
			}
			if there {
				files = append(files, path.Join(dir, name))
			}
		}
		if len(files) > 0 || at == "" {
			break
		}
	}
	return files, nil
}

// listingOf reads the gitswarm.yaml that counts for a source; an empty one if there is none.
func listingOf(tree Files, s Search) (listing, error) {
	at, err := treePath(s.Path)
	if err != nil {
		return listing{}, err
	}
	all, _, err := readListing(tree, at, s.Rule)
	if errors.Is(err, errNoListing) {
		return listing{}, nil
	}
	if err != nil {
		return listing{}, err
	}
	return *all, nil
}

// readListing reads the gitswarm.yaml of a folder, or else of the tree's root.
// Under the first rule it has that name alone, and one YAML document counts.
func readListing(tree Files, at string, rule swarm.Discovery) (all *listing, file string, err error) {
	files, err := listingFiles(tree, at)
	if err != nil {
		return nil, "", err
	}
	if rule == swarm.DiscoverFirstLevel {
		files = slices.DeleteFunc(files, func(name string) bool { return path.Base(name) != ListingFile })
		if there, err := exists(tree, ListingFile); len(files) == 0 && there && err == nil {
			files = []string{ListingFile}
		}
	}
	if len(files) == 0 {
		return nil, "", errNoListing
	}
	file = files[0]
	data, err := readOwn(tree, file, maxListing)
	if errors.Is(err, ErrTooLarge) {
		return nil, "", refusal(file, 1, fmt.Sprintf("the file is larger than %d bytes", maxListing))
	}
	if err != nil {
		return nil, "", err
	}
	text, err := textfile.Decode(data)
	if problem, ok := errors.AsType[*textfile.Problem](err); ok {
		return nil, "", refusal(file, problem.Line, problem.WithoutLine())
	}
	all, findings := parseListing(file, text, rule)
	if len(findings) > 0 {
		return nil, "", &ListingError{Findings: findings}
	}
	return all, file, nil
}

// unreadListings says which files that list stacks, and which parts, do not count.
func unreadListings(tree Files, at string, rule swarm.Discovery) (notes []swarm.Finding) {
	note := func(file, text string) {
		notes = append(notes, swarm.Finding{Rule: ListingFile, Class: swarm.Warned, File: file, Text: text})
	}
	all, read, err := readListing(tree, at, rule)
	if err == nil {
		notes = all.notes
	}
	files, _ := listingFiles(tree, at)
	for _, file := range files {
		switch {
		case file == read:
		case read != "":
			note(file, read+" is used instead: keep only one of them")
		case rule == swarm.DiscoverFirstLevel:
			note(file, OlderRule)
		}
	}
	return notes
}

// choose picks the environment.
func choose(all map[string]listedEnvironment, file, environment string) (listedEnvironment, error) {
	names := slices.Sorted(maps.Keys(all))
	chosen, ok := all[environment]
	switch {
	case ok:
		return chosen, nil
	case environment == "":
		return chosen, refusal(file, 1, "multiple environments are defined: select one of "+strings.Join(names, ", ")+" with --environment")
	default:
		return chosen, refusal(file, 1, fmt.Sprintf("environment %q is not defined: add it, or select one of %s", environment, strings.Join(names, ", ")))
	}
}

// find checks the environment's stacks against the tree. File is the gitswarm.yaml.
func (e listedEnvironment) find(tree Files, file string, s Search) (found []Found) {
	unnamed := map[string]int{} // entries by directory
	for _, l := range e.stacks {
		if l.name == "" {
			unnamed[path.Clean(l.path)]++
		}
	}
	for _, l := range e.stacks {
		f := l.find(tree, file, s.Rule)
		if l.name == "" && len(f.Files) > 0 {
			f.called = f.listedDefault(s, unnamed[path.Clean(l.path)] > 1)
			f.named(tree)
		}
		f.Findings = slices.Concat(l.mistakes, f.Findings)
		if l.name == "" && len(f.Findings) > 0 { // the file or the key with its name may be what is wrong
			f.Name, f.guessed = cmp.Or(f.Name, f.directoryName(s)), true
		}
		found = append(found, f)
	}
	return found
}

// listedDefault returns the name of a listed stack whose files have no `name:`. That is normally its directory's.
// Unless it is listed, a stack like blog.yml is named after its file. It keeps that name if it runs already, or if
// the directory is the root or has several stacks.
func (f *Found) listedDefault(s Search, sharesDirectory bool) string {
	ofDirectory := f.directoryName(s)
	if slices.ContainsFunc(f.Files, isOfFolder) {
		return string(ofDirectory)
	}
	ofFile := ""
	for _, file := range f.Files {
		name := readFileName(path.Base(file)).stack
		if s.knows(swarm.StackName(name), f.Dir) {
			return name
		}
		ofFile = cmp.Or(ofFile, name)
	}
	if isShared := sharesDirectory || f.Dir == ""; isShared && !s.knows(ofDirectory, f.Dir) {
		return cmp.Or(ofFile, string(ofDirectory))
	}
	return string(ofDirectory)
}

// directoryName is the name that a stack gets from its directory, which for the root is the repository's.
func (f *Found) directoryName(s Search) swarm.StackName {
	if f.Dir == "" {
		return folderName(s.Repository)
	}
	return folderName(path.Base(f.Dir))
}

// find checks a listed stack against the tree. It has a name only if its entry does.
func (l listed) find(tree Files, file string, rule swarm.Discovery) Found {
	f := Found{Name: swarm.StackName(l.name), Variables: l.variables, Profiles: l.profiles, after: l.after, file: file, line: l.line}
	dir, ok := inside(parent(file), l.path)
	if !ok {
		f.refuse(file, l.line, "path", fmt.Sprintf("path %q %v", l.path, ErrEscapes))
		return f
	}
	f.Dir = dir

	switch entry, err := tree.statOwn(dir); {
	case errors.Is(err, fs.ErrNotExist):
		f.refuse(file, l.line, "path", fmt.Sprintf("directory %q not found: add it, or correct the path", dir))
		return f
	case err != nil:
		f.refuse(file, l.line, "path", err.Error())
		return f
	case !entry.IsDir():
		f.refuse(file, l.line, "path", fmt.Sprintf("path %q is a file: set path to its directory and list the file in `files:`", dir))
		return f
	}
	f.Files = f.existing(tree, file, l, "files", l.files)
	f.EnvFiles = f.existing(tree, file, l, "env_files", l.envFiles)
	if len(l.files) == 0 {
		l.discover(tree, file, &f, rule)
	}
	return f
}

// discover looks for compose files as in a folder that is not listed.
func (l listed) discover(tree Files, file string, f *Found, rule swarm.Discovery) {
	stack, ok, err := listedFolder(tree, f.Dir, rule)
	switch {
	case err != nil:
		f.refuse(file, l.line, "path", err.Error())
	case !ok:
		f.refuse(file, l.line, "path", fmt.Sprintf("directory %s has no compose file: add compose.yaml, or list other files in `files:`", shown(f.Dir)))
	default:
		f.Files, f.Override = stack.Files, stack.Override
		aboutName := func(x swarm.Finding) bool { return x.Rule == "name" } // the entry may give it another
		f.Findings = append(f.Findings, slices.DeleteFunc(stack.Findings, aboutName)...)
	}
}

// existing makes paths from the stack's folder into paths from the root.
func (f *Found) existing(tree Files, file string, l listed, rule string, names []string) []string {
	var files []string
	for _, name := range names {
		full, ok := inside(f.Dir, name)
		if !ok {
			f.refuse(file, l.line, rule, fmt.Sprintf("%s: %q %v", rule, name, ErrEscapes))
			continue
		}
		entry, err := tree.statOwn(full)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			f.refuse(file, l.line, rule, fmt.Sprintf("%s: file %q not found", rule, full))
		case err != nil:
			f.refuse(file, l.line, rule, fmt.Sprintf("%s: %v", rule, err))
		case entry.IsDir():
			f.refuse(file, l.line, rule, fmt.Sprintf("%s: %q is a directory", rule, full))
		default:
			files = append(files, full)
		}
	}
	return files
}

// inside joins a relative path; false if that leads out of the tree.
func inside(base, name string) (string, bool) {
	if name == "" || strings.HasPrefix(name, "/") {
		return "", false
	}
	joined := path.Join(base, name)
	if joined == "." {
		return "", true
	}
	return joined, joined != ".." && !strings.HasPrefix(joined, "../")
}
