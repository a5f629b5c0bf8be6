package gitsync

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
)

// Files are what stacks are looked for in: the Tree of a commit, or a Folder.
type Files interface {
	// ReadFile returns the content of a file of at most limit bytes.
	ReadFile(path string, limit int64) ([]byte, error)
	// Stat returns what is at path, links followed.
	Stat(path string) (Entry, error)

	statOwn(path string) (Entry, error) // fails with ErrSubmodule instead of entering a submodule
	title() string
	entries(dir string) ([]Entry, error) // by name, without looking at the files
	outline(file string) (outline, error)
	stackName(file string) (named, error)
	hasNoStack(dir Entry) bool // it was looked at before and has no Compose file
	noteNoStack(dir Entry)
}

// readOwn is ReadFile for discovery, which fetches no submodule: one that is unavailable must not
// keep the other stacks from being found.
func readOwn(tree Files, path string, limit int64) ([]byte, error) {
	if _, err := tree.statOwn(path); errors.Is(err, ErrSubmodule) {
		return nil, err
	}
	return tree.ReadFile(path, limit)
}

func (t *Tree) title() string { return t.name }

func (t *Tree) hasNoStack(dir Entry) bool {
	facts := t.objects.facts
	bare, _ := cacheGet(facts, facts.noCompose, dir.hash)
	return bare
}

func (t *Tree) noteNoStack(dir Entry) {
	if facts := t.objects.facts; !t.objects.mayLackFiles() {
		cachePut(facts, facts.noCompose, dir.hash, true)
	}
}

// Folder is a folder on this machine that a repository may be made of. Links
// are followed inside of it. What its user may not read is not there.
type Folder struct {
	root      *os.Root
	submodule func(name string) bool
	outlines  map[string]outline // by file; discovery needs each several times

	// Omit is optional. The paths that it selects are absent, such as those that git ignores.
	Omit func(name string, isDir bool) bool
}

// OpenFolder opens a folder, to be closed.
func OpenFolder(name string) (*Folder, error) {
	root, err := os.OpenRoot(name)
	if err != nil {
		return nil, fmt.Errorf("open directory: %w", err)
	}
	return &Folder{root: root, submodule: Submodules(name), outlines: map[string]outline{}}, nil
}

// Close ends the use of the folder.
func (f *Folder) Close() error { return f.root.Close() }

// ReadFile returns the content of a file of at most limit bytes.
func (f *Folder) ReadFile(path string, limit int64) ([]byte, error) {
	if _, err := f.Stat(path); err != nil {
		return nil, err
	}
	file, err := f.root.Open(onDisk(path))
	if err != nil {
		return nil, err
	}
	defer file.Close()
	data, err := io.ReadAll(io.LimitReader(file, limit+1))
	if err == nil && int64(len(data)) > limit {
		return nil, fmt.Errorf("%s: %w: the limit is %d bytes", path, ErrTooLarge, limit)
	}
	return data, err
}

// Stat returns what is at path, links followed.
func (f *Folder) Stat(path string) (Entry, error) {
	if err := f.checkNotInSubmodule(path); err != nil {
		return Entry{}, err
	}
	info, err := f.root.Stat(onDisk(path))
	if err != nil {
		return Entry{}, err
	}
	if f.Omit != nil && f.Omit(path, info.IsDir()) {
		return Entry{}, &fs.PathError{Op: "stat", Path: path, Err: fs.ErrNotExist}
	}
	return Entry{Name: info.Name(), Mode: info.Mode(), Size: info.Size()}, nil
}

func (f *Folder) statOwn(path string) (Entry, error) { return f.Stat(path) }

func (f *Folder) title() string { return "the directory" }

func (f *Folder) entries(dir string) ([]Entry, error) {
	folder, err := f.root.Open(onDisk(dir))
	if errors.Is(err, fs.ErrPermission) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer folder.Close()
	listed, err := folder.ReadDir(-1)
	if err != nil {
		return nil, err
	}
	var entries []Entry
	for _, entry := range listed {
		switch {
		case entry.Name() == ".git", f.Omit != nil && f.Omit(path.Join(dir, entry.Name()), entry.IsDir()):
		case entry.IsDir() && f.submodule(path.Join(dir, entry.Name())):
			entries = append(entries, Entry{Name: entry.Name(), Mode: gitlink})
		default:
			entries = append(entries, Entry{Name: entry.Name(), Mode: entry.Type()})
		}
	}
	slices.SortFunc(entries, func(a, b Entry) int { return strings.Compare(a.Name, b.Name) })
	return entries, nil
}

func (f *Folder) outline(file string) (outline, error) {
	if cached, found := f.outlines[file]; found {
		return cached, nil
	}
	if entry, err := f.Stat(file); err != nil || !entry.Mode.IsRegular() {
		return outline{}, nil
	}
	data, err := f.ReadFile(file, maxListing)
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, ErrTooLarge) {
		return outline{}, nil
	}
	if err != nil {
		return outline{}, err
	}
	f.outlines[file] = readOutline(data)
	return f.outlines[file], nil
}

func (f *Folder) stackName(file string) (named, error) {
	data, err := f.ReadFile(file, maxListing)
	return readName(data), err
}

func (f *Folder) hasNoStack(Entry) bool { return false }
func (f *Folder) noteNoStack(Entry)     {}

// onDisk is a path of the tree as os.Root wants it.
func onDisk(path string) string {
	if path = strings.TrimSuffix(path, "/"); path == "" {
		return "."
	}
	return path
}
