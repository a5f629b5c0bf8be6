package gitsync

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/policy/rulefile"
	"github.com/gitswarm/gitswarm/swarm"
)

// Search says where stacks are looked for, and by which rule.
type Search struct {
	Path        string          // folder within the tree; empty means its root
	Environment string          // of gitswarm.yaml
	Rule        swarm.Discovery // for a tree without gitswarm.yaml
	Repository  string          // gives its name to a stack at the root that has none

	Known map[swarm.StackName]string // folders of stacks that were accepted: another file may not make them vanish

	// If Environment is empty, Infer selects the environment named Previous, or else the only one
	// that lists all of Known.
	Infer    bool
	Previous string
}

// Discovered is what a tree has.
type Discovered struct {
	Stacks     []Found         // by name
	PassedOver []swarm.Finding // files that look like stacks and are none, with the reason, by path; honoured where that is what one expects
	Listed     bool            // a gitswarm.yaml says which stacks there are
	Rules      *rulefile.Set   // that the tree has for its stacks

	Environment string // of gitswarm.yaml; empty unless Listed

	Deploy *swarm.DeployRules // nil if the environment has neither windows nor after:

	Refresh swarm.Refresh // the environment's data:
}

// How far stacks are looked for.
const (
	maxFolderDepth = 8      // below the source's path
	maxFolders     = 50_000 // with something in them
)

// The folders whose Compose files are not meant to run, or may not be.
var (
	foldersOfOthers = []string{"node_modules", "vendor", "bower_components", "third_party"}
	foldersOfTests  = []string{"test", "tests", "testing", "testdata", "e2e", "fixtures", "example", "examples", "sample", "samples",
		"old", "_old", "unused", "disabled", "deprecated", "archive", "archived", "backup", "backups"}
)

// Discover says which stacks a tree has below a path. With a gitswarm.yaml there
// or at the root, these are the ones that it lists. Without it they are the
// Compose files in the path's folder and below it: one that is named for its
// folder (docker-stack.yml, compose.yaml), and each with a name of its own
// (blog.yml). Under the first rule they are those that FindStacks finds.
//
// Errors are those of FindStacks.
func Discover(tree Files, s Search) (Discovered, error) {
	failed := watchFetches(tree)
	d, err := discover(tree, s)
	if err := failed(); err != nil {
		return Discovered{}, err
	}
	return d, err
}

func discover(tree Files, s Search) (Discovered, error) {
	at, err := sourcePath(tree, s.Path)
	if err != nil {
		return Discovered{}, err
	}
	all, err := lookAround(tree, at, s)
	if err != nil {
		return Discovered{}, err
	}

	d, err := findListed(tree, at, s)
	switch {
	case err == nil:
		d.Listed = true
	case !errors.Is(err, errNoListing):
	case s.Environment != "":
		err = noEnvironments(tree, s.Environment)
	case s.Rule == swarm.DiscoverFirstLevel:
		d.Stacks, err = findFolders(tree, at)
	default:
		d.Stacks, err = all.stacks(tree)
	}
	if err == nil && !d.Listed {
		err = finish(d.Stacks, s)
	}
	if err != nil {
		return Discovered{}, err
	}
	d.PassedOver = append(unreadListings(tree, at, s.Rule), all.passedOver(d, s.Rule)...)
	d.Rules, err = FindRules(tree)
	return d, err
}

// composeFile is a file that looks like a Compose file.
type composeFile struct {
	fileName
	dir, path string
	parts     []string
	services  []string
	partial   bool   // see outline
	depth     int    // of its folder below the source's path
	other     string // the folder that says that it is not of this repository
	test      string // the folder that says that it is not meant to run
}

// surroundings are all Compose files below a path.
type surroundings struct {
	Search
	files     []composeFile          // by path
	truncated string                 // the first folder that was not looked into
	part      map[string]bool        // files that others include or extend
	mains     map[string]composeFile // by folder: the file that is named for it
	folders   int
	modules   []composeFile // submodules, which are not searched
	shallow   bool          // one folder alone is looked into
}

func lookAround(tree Files, at string, s Search) (*surroundings, error) {
	s.Repository = string(folderName(s.Repository))
	all := &surroundings{Search: s}
	if _, err := all.look(tree, composeFile{dir: at}); err != nil {
		return nil, err
	}
	all.sort()
	return all, nil
}

// sort brings the files in order, and notes how they belong together.
func (all *surroundings) sort() {
	slices.SortFunc(all.files, func(a, b composeFile) int { return strings.Compare(a.path, b.path) })
	all.mains, all.part = map[string]composeFile{}, map[string]bool{}
	for _, file := range all.files {
		for _, part := range file.parts {
			all.part[part] = true
		}
		if main, found := all.mains[file.dir]; file.role == ofFolder && (!found || file.rank < main.rank) {
			all.mains[file.dir] = file
		}
	}
}

// look adds the Compose files of a folder and of those below it. It reports
// whether there can be any.
func (all *surroundings) look(tree Files, folder composeFile) (fertile bool, err error) {
	entries, err := tree.entries(folder.dir)
	if err != nil {
		return false, err
	}
	if all.folders++; folder.depth > maxFolderDepth || all.folders > maxFolders {
		all.truncated = cmp.Or(all.truncated, folder.dir)
		return true, nil
	}
	for _, entry := range entries {
		here := path.Join(folder.dir, entry.Name)
		if len(here) > maxPath {
			all.truncated, fertile = cmp.Or(all.truncated, folder.dir), true
			continue
		}
		link := entry.Mode.Type() == fs.ModeSymlink
		if entry.IsSubmodule() {
			module := folder.below(here, entry.Name)
			module.path, module.role = here, ofFolder
			all.modules, fertile = append(all.modules, module), true
			continue
		}
		if all.shallow && isFolder(tree, here, entry) {
			continue
		}
		if entry.IsDir() || link && folder.depth == 0 && isFolder(tree, here, entry) {
			if !link && tree.hasNoStack(entry) {
				continue
			}
			found, err := all.look(tree, folder.below(here, entry.Name))
			if err != nil {
				return false, err
			}
			if !found && !link {
				tree.noteNoStack(entry)
			}
			fertile = fertile || found
			continue
		}
		if !isYAML(entry.Name) || isListing(entry.Name) {
			continue
		}
		file := folder
		file.path, file.fileName = here, readFileName(entry.Name)
		seen, err := tree.outline(here)
		if err != nil {
			return false, err
		}
		if seen.compose || slices.Contains(composeFiles, strings.ToLower(entry.Name)) {
			file.parts, file.services, file.partial = seen.within(file.dir), seen.services, seen.partial
			all.files, fertile = append(all.files, file), true
		}
	}
	return fertile, nil
}

// below is a folder in a folder.
func (f composeFile) below(dir, name string) composeFile {
	f.dir, f.depth = dir, f.depth+1
	switch lower := strings.ToLower(name); {
	case strings.HasPrefix(name, "."), slices.Contains(foldersOfOthers, lower):
		f.other = cmp.Or(f.other, name)
	case slices.Contains(foldersOfTests, lower):
		f.test = cmp.Or(f.test, name)
	}
	return f
}

// above is the file of a folder's stack that a file lies below, or beside if it
// has a name of its own.
func (all *surroundings) above(file composeFile) (composeFile, bool) {
	dir := file.dir
	if file.role == ofFolder {
		if dir == "" {
			return composeFile{}, false
		}
		dir = parent(dir)
	}
	for {
		if main, found := all.mains[dir]; found {
			return main, true
		}
		if dir == "" {
			return composeFile{}, false
		}
		dir = parent(dir)
	}
}

func parent(dir string) string {
	if dir = path.Dir(dir); dir == "." {
		return ""
	}
	return dir
}

// stacks are the files that are stacks by the rule DiscoverAll.
func (all *surroundings) stacks(tree Files) ([]Found, error) {
	var found []Found
	for _, file := range all.files {
		if all.never(file) != "" {
			continue
		}
		stack, err := all.stack(tree, file)
		if err != nil {
			return nil, err
		}
		if all.knows(stack.Name, stack.Dir) || all.unlikely(file) == "" {
			found = append(found, stack)
		}
	}
	return all.distinct(found), nil
}

func (all *surroundings) stack(tree Files, file composeFile) (Found, error) {
	var stack Found
	if slices.Contains(composeFiles, path.Base(file.path)) { // with its override
		var err error
		if stack, _, err = folderStack(tree, file.dir, all.Repository); err != nil {
			return Found{}, err
		}
	} else {
		stack = Found{Dir: file.dir, Files: []string{file.path}, called: file.stack}
		if file.role == ofFolder {
			stack.called = all.Repository
		}
		stack.named(tree)
	}
	stack.Depth = file.depth
	return stack, nil
}

// Alone is the stack that a Compose file would be if it were one, whatever a
// source makes of it; false if it does not look like a Compose file. At the
// tree's root the repository gives its name to a file that has none.
func Alone(tree Files, file, repository string) (Found, bool, error) {
	all := &surroundings{shallow: true}
	if _, err := all.look(tree, composeFile{dir: parent(file)}); err != nil {
		return Found{}, false, err
	}
	i := slices.IndexFunc(all.files, func(f composeFile) bool { return f.path == file })
	if i < 0 {
		return Found{}, false, nil
	}
	it := all.files[i]
	if it.dir == "" && it.stack == "" {
		it.stack = string(folderName(repository))
	}
	if stack, ok, err := folderStack(tree, it.dir, it.stack); err != nil || ok && slices.Contains(stack.Files, file) {
		return stack, ok, err // with its override
	}
	stack := Found{Dir: it.dir, Files: []string{file}, called: it.stack}
	stack.named(tree)
	return stack, true, nil
}

// listedFolder finds the stack of a folder that gitswarm.yaml lists without
// naming files. Under the first rule other names count where compose.yaml and its
// kin are missing.
func listedFolder(tree Files, dir string, rule swarm.Discovery) (Found, bool, error) {
	if rule == swarm.DiscoverFirstLevel {
		if stack, ok, err := inFolder(tree, dir); ok || err != nil {
			return stack, ok, err
		}
	}
	all := &surroundings{shallow: true}
	if _, err := all.look(tree, composeFile{dir: dir}); err != nil {
		return Found{}, false, err
	}
	all.sort()
	file, ok := all.mains[dir]
	if !ok && len(all.files) == 1 && all.files[0].role == ofItself {
		file, ok = all.files[0], true
		file.stack = "" // the folder was named, not the file
	}
	if !ok {
		return Found{}, false, nil
	}
	stack, err := all.stack(tree, file)
	return stack, true, err
}

// distinct lets a new stack give way to an accepted one of its name.
func (all *surroundings) distinct(found []Found) []Found {
	accepted := map[swarm.StackName]bool{}
	for _, stack := range found {
		accepted[stack.Name] = accepted[stack.Name] || all.knows(stack.Name, stack.Dir)
	}
	return slices.DeleteFunc(found, func(stack Found) bool { return accepted[stack.Name] && all.Known[stack.Name] != stack.Dir })
}

// unlikely says why a file is no stack unless it was accepted as one, or "".
func (all *surroundings) unlikely(file composeFile) string {
	above, below := all.above(file)
	switch {
	case file.test != "":
		return fmt.Sprintf("directory %q is not deployed by default: to deploy the stack, list it in gitswarm.yaml", file.test)
	case all.part[file.path] && (file.role == ofItself || below && slices.Contains(above.parts, file.path)):
		return "another file includes or extends it"
	case below:
		return fmt.Sprintf("it is in the directory tree of the stack %s: if it is a separate stack, list both in gitswarm.yaml", above.path)
	}
	return ""
}

// never says why a file is no stack by the rule DiscoverAll, or "".
func (all *surroundings) never(file composeFile) string {
	main := all.mains[file.dir]
	switch {
	case file.other != "":
		return fmt.Sprintf("directory %q is skipped", file.other)
	case file.role == variant:
		return fmt.Sprintf("its name marks it as a %q variant: if it belongs to a stack, add it to `files:` in gitswarm.yaml", file.word)
	case file.role == ofFolder && main.path != file.path && !bothUsual(main, file):
		return fmt.Sprintf("%s is the directory's stack: if this file is a separate stack, list it in gitswarm.yaml", main.path)
	case file.role == ofFolder && main.path != file.path:
		return "it conflicts with " + main.path
	}
	return ""
}

// bothUsual reports whether compose itself would not know which of two to take.
func bothUsual(a, b composeFile) bool {
	return slices.Contains(composeFiles, path.Base(a.path)) && slices.Contains(composeFiles, path.Base(b.path))
}

// discoveryRule marks the findings about Compose files and submodules that are no stacks.
const discoveryRule = "discovery"

// passedOver says of each Compose file that is in no stack why.
func (all *surroundings) passedOver(d Discovered, rule swarm.Discovery) []swarm.Finding {
	used := map[string]bool{}
	for _, stack := range d.Stacks {
		for _, file := range stack.Files {
			used[file] = true
		}
	}
	var findings []swarm.Finding
	note := func(class swarm.Class, file, text string) {
		findings = append(findings, swarm.Finding{Rule: discoveryRule, Class: class, File: file, Text: text})
	}
	for _, file := range all.files {
		if used[file.path] {
			continue
		}
		class, reason := swarm.Warned, cmp.Or(all.never(file), all.unlikely(file))
		if d.Listed || file.other != "" || file.test != "" || file.role == variant || all.part[file.path] {
			class = swarm.Honoured
		}
		switch {
		case d.Listed && all.part[file.path]:
			continue
		case d.Listed:
			reason = "gitswarm.yaml does not list it"
		case class == swarm.Warned && all.overrides(file):
			class, reason = swarm.Honoured, "it is an override file: to merge it into a stack, add it to `files:` in gitswarm.yaml"
		case reason == "" && rule == swarm.DiscoverFirstLevel:
			reason = OlderRule
		case reason == "":
			reason = "another stack has the same name: give one of them a different `name:`"
		}
		note(class, file.path, reason)
	}
	for _, module := range all.modules {
		// Only the submodule's own repository knows whether it holds a stack. Warn where one would be deployed.
		class := swarm.Warned
		if _, inStack := all.above(module); inStack || d.Listed || module.other != "" || module.test != "" {
			class = swarm.Honoured
		}
		note(class, module.path, "submodules are not searched for stacks: to deploy one from this submodule, `include:` its Compose file, or add its repository as a source")
	}
	if all.truncated != "" && !d.Listed {
		note(swarm.Honoured, all.truncated, fmt.Sprintf("the directory was not searched: it is more than %d levels below the source's path, or there are more than %d directories", maxFolderDepth, maxFolders))
	}
	return findings
}

// OlderRule is why a source that was added by an earlier release passes a stack over.
const OlderRule = "the source finds stacks by the rule of an earlier release, which does not know it"
