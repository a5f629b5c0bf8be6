package gitsync

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/gitswarm/gitswarm/gitsync/internal/repack"
)

// Errors of paths that a tree does not hold itself.
var (
	// ErrEscapes marks a path or a link that leads out of the tree.
	ErrEscapes = errors.New("points outside the repository: use a path inside it")
	// ErrSubmodule marks a path in a submodule where discovery, which enters none, needs it.
	ErrSubmodule = errors.New("is in a submodule, which is not searched for stacks or rules: " +
		"commit it to this repository, or `include:` it from a Compose file there")
)

const (
	maxLinks = 40   // that one path may follow, as in Linux
	maxPath  = 4096 // bytes, likewise
	maxDepth = 200  // of folders
)

// Tree is the content of one commit. Reading it never changes it; it is safe
// for use by several goroutines.
//
// A submodule is a directory. Its pinned commit is fetched when something inside it is first read,
// which fails with *Unusable if the user must act.
type Tree struct {
	objects *objects
	root    plumbing.Hash
	name    string // of the commit, for messages

	elsewhere largeFiles    // optional: has what Git LFS keeps outside of the tree
	super     *superproject // optional: opens submodules

	held func() repack.Set // optional: the objects that its source has been given
}

// Entry is one name in a folder.
type Entry struct {
	Name   string
	Mode   fs.FileMode // type and permission bits
	Size   int64       // bytes, of a file
	Target string      // of a link, as it is written
	hash   plumbing.Hash

	submodule bool // hash is its pinned commit
}

// gitlink is the Mode of a submodule in a parsed tree object, which keeps comparisons, merges and
// discovery out of it. Readers of a Tree see a directory instead.
const gitlink = fs.ModeIrregular

// IsSubmodule reports whether the entry is the root directory of a submodule.
func (e Entry) IsSubmodule() bool { return e.submodule || e.Mode == gitlink }

// A node is an entry with the tree that holds it, which below a submodule is the submodule's.
type node struct {
	Entry
	tree *Tree
	path string // within tree
}

func (t *Tree) rootNode() node {
	return node{Entry: Entry{Mode: fs.ModeDir | 0o755, hash: t.root}, tree: t}
}

// child returns the node of one of the entries of a directory that has been opened.
func (n node) child(entry Entry) node {
	if entry.Mode == gitlink {
		entry.Mode, entry.submodule = fs.ModeDir|0o755, true
	}
	return node{entry, n.tree, childPath(n.path, entry.Name)}
}

// childPath is path.Join for the name of an entry, which needs no cleaning.
func childPath(dir, name string) string {
	if dir == "" {
		return name
	}
	return dir + "/" + name
}

// open lists a directory. For a submodule it returns the root of the pinned commit, else n itself.
func (n node) open() (dir node, entries []Entry, err error) {
	if n.submodule {
		inner, err := n.tree.submodule(n.path, n.hash)
		if err != nil {
			return node{}, nil, err
		}
		n = inner.rootNode()
	}
	entries, err = n.tree.objects.folder(n.hash)
	return n, entries, err
}

// IsDir reports whether the entry is a folder.
func (e Entry) IsDir() bool { return e.Mode.IsDir() }

// ReadFile returns the content of a file of at most limit bytes. Links are
// followed inside the tree, and what Git LFS keeps elsewhere is fetched. It
// fails with fs.ErrNotExist, ErrTooLarge, ErrEscapes or
// *Unusable, or because the repository or its server is not to be had.
func (t *Tree) ReadFile(path string, limit int64) ([]byte, error) {
	_, entry, err := t.find(path)
	if err == nil && entry.IsDir() {
		err = errors.New("is a directory")
	}
	if err != nil {
		return nil, t.failed(path, err)
	}
	data, err := entry.tree.objects.read(plumbing.BlobObject, entry.hash, max(limit, maxPointer))
	if err == nil {
		data, err = entry.tree.content(data, limit)
	}
	if err != nil {
		return nil, t.failed(path, err)
	}
	return data, nil
}

// ReadDir returns what a folder holds, by name. Links in it are not followed.
func (t *Tree) ReadDir(path string) ([]Entry, error) {
	resolved, entry, err := t.find(path)
	if err == nil && !entry.IsDir() {
		err = errors.New("is not a directory")
	}
	if err != nil {
		return nil, t.failed(path, err)
	}
	dir, entries, err := entry.open()
	if err == nil {
		err = t.provideListed(resolved, dir.tree.objects, entries)
	}
	if err != nil {
		return nil, t.failed(path, err)
	}
	entries = slices.Clone(entries)
	for i := range entries {
		entries[i] = dir.child(entries[i]).Entry
		if err := dir.tree.describe(&entries[i]); err != nil {
			return nil, t.failed(strings.TrimPrefix(path+"/"+entries[i].Name, "/"), err)
		}
	}
	return entries, nil
}

// describe adds what the folder itself does not say.
func (t *Tree) describe(entry *Entry) (err error) {
	switch entry.Mode.Type() {
	case 0:
		if entry.Size, err = t.objects.size(entry.hash); err != nil || entry.Size > usualPointer {
			return err
		}
		data, err := t.objects.read(plumbing.BlobObject, entry.hash, usualPointer)
		if wanted, ok := readPointer(data); ok {
			entry.Size = wanted.size
		}
		return err
	case fs.ModeSymlink:
		var target []byte
		target, err = t.objects.read(plumbing.BlobObject, entry.hash, maxPath)
		entry.Target = string(target)
	}
	return err
}

// Stat returns what is at path, links followed. Its Name is that of the place
// the links lead to, and empty for the root.
func (t *Tree) Stat(path string) (Entry, error) { return t.stat(path, true) }

func (t *Tree) statOwn(path string) (Entry, error) { return t.stat(path, false) }

func (t *Tree) stat(path string, submodules bool) (Entry, error) {
	_, found, err := t.resolve(path, submodules)
	if err == nil {
		err = found.tree.describe(&found.Entry)
	}
	if err != nil {
		return Entry{}, t.failed(path, err)
	}
	return found.Entry, nil
}

// Real returns where path leads to once all links are followed: the name under
// which Changed tells of it. The root is "".
func (t *Tree) Real(path string) (string, error) {
	real, _, err := t.find(path)
	if err != nil {
		return "", t.failed(path, err)
	}
	return real, nil
}

// Hash names what is at path: equal names, equal content, for a folder with
// all below it.
func (t *Tree) Hash(path string) (string, error) {
	_, entry, err := t.find(path)
	if err != nil {
		return "", t.failed(path, err)
	}
	return entry.Mode.String() + entry.hash.String(), nil
}

func (t *Tree) failed(path string, err error) error {
	return fmt.Errorf("%s of %s: %w", path, t.name, err)
}

// find resolves a path, and enters the submodules that it passes through.
func (t *Tree) find(path string) (string, node, error) { return t.resolve(path, true) }

// findOwn resolves a path without fetching. At a submodule it stops, and returns that submodule
// with ErrSubmodule.
func (t *Tree) findOwn(path string) (string, node, error) { return t.resolve(path, false) }

// resolve walks to path as a kernel would, but only inside the tree.
func (t *Tree) resolve(path string, submodules bool) (string, node, error) {
	if strings.HasPrefix(path, "/") {
		return "", node{}, ErrEscapes
	}
	if len(path) > maxPath || strings.ContainsRune(path, 0) {
		return "", node{}, errors.New("is not a valid path")
	}

	at := append(make([]node, 0, 8), t.rootNode()) // from the root down
	rest := strings.Split(path, "/")
	for links := 0; len(rest) > 0; {
		name := rest[0]
		rest = rest[1:]
		switch {
		case name == "" || name == ".":
			continue
		case name == ".." && len(at) == 1:
			return "", node{}, ErrEscapes
		case name == "..":
			at = at[:len(at)-1]
			continue
		}

		entry, err := at[len(at)-1].step(name)
		if err != nil {
			return "", node{}, err
		}
		if entry.submodule && !submodules {
			return entry.path, entry, ErrSubmodule
		}
		if entry.Mode.Type() != fs.ModeSymlink {
			at = append(at, entry)
			continue
		}
		if links++; links > maxLinks {
			return "", node{}, errors.New("too many levels of symlinks: check for a loop")
		}
		target, err := entry.tree.linkTarget(entry.Entry)
		if err != nil {
			return "", node{}, err
		}
		if rest = append(strings.Split(target, "/"), rest...); len(rest) > maxPath {
			return "", node{}, errors.New("resolves to a path that is too long")
		}
	}
	return pathOf(at), at[len(at)-1], nil
}

func (n node) step(name string) (node, error) {
	if !n.IsDir() {
		return node{}, fs.ErrNotExist
	}
	dir, entries, err := n.open()
	if err != nil {
		return node{}, err
	}
	i, ok := slices.BinarySearchFunc(entries, name, func(e Entry, name string) int { return strings.Compare(e.Name, name) })
	if !ok {
		return node{}, fs.ErrNotExist
	}
	return dir.child(entries[i]), nil
}

func (t *Tree) linkTarget(link Entry) (string, error) {
	target, err := t.objects.read(plumbing.BlobObject, link.hash, maxPath)
	if err != nil {
		return "", err
	}
	if len(target) == 0 || bytes.IndexByte(target, 0) >= 0 {
		return "", errors.New("is a symlink with an invalid target")
	}
	if target[0] == '/' {
		return "", fmt.Errorf("is a symlink to %q: %w", plain(string(target), 80), ErrEscapes)
	}
	return string(target), nil
}

func pathOf(at []node) string {
	if last := at[len(at)-1]; last.tree == at[0].tree {
		return last.path
	}
	names := make([]string, 0, len(at))
	for _, entry := range at[1:] {
		names = append(names, entry.Name)
	}
	return strings.Join(names, "/")
}

// check makes sure that all of the tree can be read, but for what it shares
// with old, which was checked before. old may be nil. Of a partial tree,
// only the directories must be there.
func (t *Tree) check(ctx context.Context, old *Tree, partial bool) error {
	w := walker{ctx: ctx, tree: t, other: old, once: map[plumbing.Hash]bool{}, limit: maxFetchedFiles}
	w.visit = func(path string, entry Entry) error {
		if partial || !entry.isBlob() {
			return nil
		}
		there, err := t.objects.has(entry.hash)
		if err != nil {
			return t.failed(path, err)
		}
		if !there {
			return t.failed(path, fmt.Errorf("blob %s: %w: %s", entry.hash, errDamaged, t.objects.remedy))
		}
		return nil
	}
	return w.run()
}

// parseFolder reads a tree object: "mode name NUL id", sorted as git sorts.
func parseFolder(data []byte) ([]Entry, error) {
	var entries []Entry
	for len(data) > 0 {
		mode, rest, ok := bytes.Cut(data, []byte{' '})
		if !ok {
			return nil, errors.New("is malformed: no mode")
		}
		name, rest, ok := bytes.Cut(rest, []byte{0})
		if !ok || len(rest) < 20 {
			return nil, errors.New("is malformed: truncated entry")
		}
		entry := Entry{Name: string(name), Mode: fileMode(string(mode)), hash: plumbing.Hash(rest[:20])}
		data = rest[20:]
		if err := checkEntry(entry); err != nil {
			return nil, err
		}
		entries = append(entries, entry)
	}

	slices.SortFunc(entries, func(a, b Entry) int { return strings.Compare(a.Name, b.Name) })
	for i := 1; i < len(entries); i++ {
		if entries[i].Name == entries[i-1].Name {
			return nil, fmt.Errorf("has a duplicate entry %q", entries[i].Name)
		}
	}
	return entries, nil
}

func checkEntry(entry Entry) error {
	switch {
	case entry.Name == "" || entry.Name == "." || entry.Name == ".." || strings.Contains(entry.Name, "/"):
		return fmt.Errorf("has an entry with the invalid name %q", entry.Name)
	case entry.Mode == fs.ModeSocket:
		return fmt.Errorf("has an entry %q of unknown type", entry.Name)
	}
	return nil
}

// fileMode translates the modes of tree objects. fs.ModeSocket stands for what git has no meaning for.
func fileMode(mode string) fs.FileMode {
	switch mode {
	case "40000", "040000":
		return fs.ModeDir | 0o755
	case "100644", "100664", "100600":
		return 0o644
	case "100755":
		return 0o755
	case "120000":
		return fs.ModeSymlink | 0o777
	case "160000":
		return gitlink
	default:
		return fs.ModeSocket
	}
}
