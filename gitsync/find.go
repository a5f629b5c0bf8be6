package gitsync

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
	"github.com/gitswarm/gitswarm/swarm"
)

// Found is a stack that a tree has.
type Found struct {
	Name      swarm.StackName   // valid and unique; a guess or a placeholder where it was refused
	Dir       string            // its folder, from the tree's root; "" is the root
	Files     []string          // compose files in the order they are merged, from the tree's root; never empty unless refused
	EnvFiles  []string          // further files of variables, from the tree's root
	Variables map[string]string // from gitswarm.yaml
	Profiles  []string          // from gitswarm.yaml; empty: those of the variable COMPOSE_PROFILES
	Findings  []swarm.Finding   // refusals: the stack is there but cannot be loaded, and what runs of it stays

	Override string // the one of Files that is merged only because of its name, or ""

	Depth int // of its folder below the source's path

	called string // its name unless its file or folder gives one
	file   string // that names it
	line   int

	guessed bool         // it is refused, and does not say which name it has
	after   []dependency // from gitswarm.yaml
}

// ListingError is why a tree does not say which stacks it has. None of them is
// to be changed or removed for it.
type ListingError struct {
	Findings []swarm.Finding // at least one
}

// Error is the first finding, with how many more there are.
func (e *ListingError) Error() string {
	first := e.Findings[0]
	text := first.Text
	if first.File != "" {
		text = fmt.Sprintf("%s:%d: %s", first.File, max(first.Line, 1), first.Text)
	}
	if more := len(e.Findings) - 1; more > 0 {
		text += fmt.Sprintf(" (and %d more)", more)
	}
	return text
}

// The names of compose files, in the order in which compose itself looks.
var (
	composeFiles  = []string{"compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml"}
	overrideFiles = []string{"compose.override.yaml", "compose.override.yml", "docker-compose.override.yaml", "docker-compose.override.yml"}
)

var validName = lazyregexp.New(`^[a-z0-9][a-z0-9_-]{0,62}$`)

const (
	maxListing    = 1 << 20 // bytes of gitswarm.yaml, and of a compose file that is looked into for its name
	maxStacks     = 10_000
	maxStackFiles = 256
)

// FindStacks says which stacks a tree has below path, by name.
//
// With a gitswarm.yaml in path, or else at the tree's root, these are the
// stacks it lists for the environment; of the one at the root only those
// within path count. Without it they are the folders directly below path that
// have a compose file, named by its `name:` or after the folder; folders whose
// names begin with a dot are passed over. If path itself has a compose file,
// it is the only stack: a folder below with another one is refused, unless the
// first includes it.
//
// The findings are those of all stacks, and warnings. An error is a
// ListingError, or says why the tree could not be read; either way nothing is
// known of the stacks.
func FindStacks(tree *Tree, at, environment string) ([]Found, []swarm.Finding, error) {
	at, err := sourcePath(tree, at)
	if err != nil {
		return nil, nil, err
	}
	listed, err := findListed(tree, at, Search{Environment: environment})
	found := listed.Stacks
	if errors.Is(err, errNoListing) {
		if environment != "" {
			return nil, nil, noEnvironments(tree, environment)
		}
		if found, err = findFolders(tree, at); err == nil {
			err = finish(found, Search{})
		}
	}
	if err != nil {
		return nil, nil, err
	}
	var findings []swarm.Finding
	for _, stack := range found {
		findings = append(findings, stack.Findings...)
	}
	return found, findings, nil
}

func noEnvironments(tree Files, environment string) error {
	return refusal("", 0, fmt.Sprintf("environment %q is selected, but %s has no gitswarm.yaml that lists environments: add one, or do not select an environment", environment, tree.title()))
}

// sourcePath cleans a source's path and makes sure that it is a folder.
func sourcePath(tree Files, at string) (string, error) {
	at, err := treePath(at)
	if err != nil {
		return "", err
	}
	root, err := tree.statOwn(at)
	if errors.Is(err, fs.ErrNotExist) {
		return "", refusal("", 0, fmt.Sprintf("%s has no directory %q: add it, or change the source's path", tree.title(), at))
	}
	if err != nil {
		return "", err
	}
	if !root.IsDir() {
		return "", refusal(at, 0, "the source's path is a file: specify its directory instead")
	}
	return at, nil
}

// finish refuses what cannot be stored or has a duplicate name, and sorts.
func finish(found []Found, s Search) error {
	if len(found) > maxStacks {
		return refusal("", 0, fmt.Sprintf("too many stacks (%d, the limit is %d): split them into several sources by path", len(found), maxStacks))
	}
	for i := range found {
		stack := &found[i]
		if j := slices.IndexFunc(stack.Files, func(file string) bool { return !utf8.ValidString(file) }); j >= 0 {
			stack.refuse(stack.Files[j], 1, "path", fmt.Sprintf("file name %q is not valid UTF-8: rename it", stack.Files[j]))
		}
	}
	assignUniqueNames(found, s)
	return nil
}

// findFolders looks for compose files in a folder and directly below it.
func findFolders(tree Files, at string) ([]Found, error) {
	above, there, err := inFolder(tree, at)
	if err != nil {
		return nil, err
	}
	entries, err := tree.entries(at)
	if err != nil {
		return nil, err
	}

	var found []Found
	for _, entry := range entries {
		dir := path.Join(at, entry.Name)
		if strings.HasPrefix(entry.Name, ".") || !isFolder(tree, dir, entry) {
			continue
		}
		stack, ok, err := inFolder(tree, dir)
		if err != nil {
			return nil, err
		}
		if ok {
			found = append(found, stack)
		}
	}
	if there {
		return []Found{above}, onlyOne(tree, above, found)
	}
	return found, nil
}

// onlyOne makes sure that the folders below a compose file are parts of it.
func onlyOne(tree Files, above Found, below []Found) error {
	included := includes(tree, above)
	for _, stack := range below {
		for _, file := range stack.Files {
			if !included[file] && !isOverride(file) {
				return refusal(file, 1, fmt.Sprintf("%s and %s both have compose files: include one from the other, or list the stacks in gitswarm.yaml", shown(above.Dir), stack.Dir))
			}
		}
	}
	return nil
}

// inFolder reads which compose files a folder has; false without one.
func inFolder(tree Files, dir string) (Found, bool, error) { return folderStack(tree, dir, "") }

// folderStack is inFolder for a stack that is called so where nothing names it.
func folderStack(tree Files, dir, called string) (Found, bool, error) {
	entries, err := tree.entries(dir)
	if err != nil {
		return Found{}, false, err
	}
	have := func(names []string) (files []string) {
		for _, name := range names {
			i, ok := slices.BinarySearchFunc(entries, name, func(e Entry, name string) int { return strings.Compare(e.Name, name) })
			if ok && !entries[i].IsDir() {
				files = append(files, path.Join(dir, name))
			}
		}
		return files
	}

	main, overrides := have(composeFiles), have(overrideFiles)
	if len(main) == 0 {
		return Found{}, false, nil
	}
	stack := Found{Dir: dir, Files: []string{main[0]}, called: called}
	if len(main) > 1 {
		stack.refuse(main[1], 1, "compose", fmt.Sprintf("%s conflicts with %s: keep only one of them", main[1], main[0]))
	}
	if len(overrides) > 1 {
		stack.refuse(overrides[1], 1, "compose", fmt.Sprintf("%s conflicts with %s: keep only one of them", overrides[1], overrides[0]))
	}
	if len(overrides) > 0 {
		stack.Files, stack.Override = append(stack.Files, overrides[0]), overrides[0]
	}
	stack.named(tree)
	return stack, true, nil
}

func isOfFolder(file string) bool { return readFileName(path.Base(file)).role == ofFolder }

func isOverride(file string) bool { return slices.Contains(overrideFiles, path.Base(file)) }

// named gives the stack its name: the last file's `name:`, its own, or the
// folder's.
func (f *Found) named(tree Files) {
	f.Name, f.file, f.line = "", f.Files[0], 1
	before := len(f.Findings)
	defer func() { f.guessed = len(f.Findings) > before }()
	f.addFurther(tree)
	for _, file := range f.Files {
		name, err := tree.stackName(file)
		if err != nil {
			f.refuse(file, 1, "name", err.Error())
			continue
		}
		if name.text = f.expandName(tree, name.text); name.text != "" {
			f.Name, f.file, f.line = swarm.StackName(name.text), file, name.line
		}
	}
	if own := swarm.StackName(f.called); f.Name == "" && validName.MatchString(string(own)) && (f.Dir == "" || !isOfFolder(f.Files[0])) {
		f.Name = own
	}
	switch {
	case f.Name == "" && f.Dir == "":
		f.refuse(f.file, f.line, "name", "the compose file at the repository root needs a `name:`, because there is no directory name to default to")
	case f.Name == "":
		if f.Name = folderName(path.Base(f.Dir)); f.Name == "" {
			f.refuse(f.file, f.line, "name", fmt.Sprintf("cannot derive a stack name from directory %q: add a `name:`", f.Dir))
		}
	case !validName.MatchString(string(f.Name)):
		f.refuse(f.file, f.line, "name", badName(string(f.Name)))
		f.Name = folderName(path.Base(f.Dir))
	}
}

// addFurther adds the files that x-gitswarm.files of the stack's own names. What is
// wrong with them is for their loading to tell.
func (f *Found) addFurther(tree Files) {
	for i := 0; i < len(f.Files) && i < maxStackFiles; i++ {
		seen, err := tree.outline(f.Files[i])
		if err != nil {
			continue
		}
		for _, name := range seen.further {
			file, ok := inside(f.Dir, name)
			if !ok || slices.Contains(f.Files, file) {
				continue
			}
			if entry, err := tree.statOwn(file); err == nil && !entry.IsDir() {
				f.Files = append(f.Files, file)
			}
		}
	}
}

func badName(name string) string {
	return fmt.Sprintf("invalid stack name %q: use at most 63 lower-case letters, digits, '-' and '_'; a variable needs a default or a value in .env", plain(name, 80))
}

func (f *Found) refuse(file string, line int, rule, text string) {
	f.Findings = append(f.Findings, swarm.Finding{Rule: rule, Class: swarm.Refused, File: file, Line: line, Text: text})
}

func refusal(file string, line int, text string) error {
	return &ListingError{Findings: []swarm.Finding{{Rule: "gitswarm.yaml", Class: swarm.Refused, File: file, Line: line, Text: text}}}
}

func shown(dir string) string {
	if dir == "" {
		return "the repository root"
	}
	return plain(dir, 300)
}

// treePath cleans a path from the outside.
func treePath(at string) (string, error) {
	clean := strings.TrimPrefix(path.Clean("/"+at), "/")
	if strings.HasPrefix(at, "/") || strings.HasPrefix(path.Clean(at), "..") {
		return "", refusal("", 0, fmt.Sprintf("the source's path %q %v", at, ErrEscapes))
	}
	return clean, nil
}

// entries lists a folder without looking at its files.
func (t *Tree) entries(dir string) ([]Entry, error) {
	_, entry, err := t.findOwn(dir)
	if err != nil {
		return nil, t.failed(dir, err)
	}
	entries, err := t.objects.folder(entry.hash)
	if err != nil {
		return nil, t.failed(dir, err)
	}
	return entries, nil
}

// isFolder reports whether an entry is a folder, or a link to one in the tree.
func isFolder(tree Files, at string, entry Entry) bool {
	if entry.Mode.Type() == fs.ModeSymlink {
		target, err := tree.statOwn(at)
		return err == nil && target.IsDir()
	}
	return entry.IsDir()
}

// exists reports whether path is there; what cannot be read is an error.
func exists(tree Files, path string) (bool, error) {
	_, err := tree.statOwn(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}
