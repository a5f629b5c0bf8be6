package gitsync

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/filemode"
	"github.com/go-git/go-git/v5/plumbing/object"
)

// maxFolderFile bounds one file of a folder that FromDir reads.
const maxFolderFile = 256 << 20

// FromDir makes a commit of a private copy of somebody's folder, so that what
// was not committed yet is read the way a commit is. The objects are written
// below dir/.git, which must not be there; the commit can be read until dir is
// removed. Its Revision is empty. A directory that has nothing but a directory .git
// is a submodule that is not checked out; see worktree.Pack.
func FromDir(dir string) (*Commit, error) { return FromUpload(dir, nil) }

// FromUpload is FromDir for a copy in which a directory that has nothing but .git/ID stands for that
// tree of the base commit. The base may be nil, and is opened only if it is needed.
func FromUpload(dir string, base func() (*Commit, error)) (*Commit, error) {
	scratch := filepath.Join(dir, ".git")
	if err := os.Mkdir(scratch, 0o700); err != nil {
		return nil, fmt.Errorf("read directory %s: %w", dir, err)
	}
	return fromDir(dir, scratch, base, func(string) bool { return true })
}

// FromFiles makes a commit of some paths below dir, which it only reads. Each path's parents must be
// listed too, and a path that does not exist is left out. The objects are written to the empty
// directory scratch, and the commit can be read until that is removed. Its Revision is empty.
func FromFiles(dir string, paths []string, scratch string) (*Commit, error) {
	listed := make(map[string]bool, len(paths))
	for _, name := range paths {
		listed[asInJSON(filepath.Join(dir, name))] = true
	}
	return fromDir(dir, scratch, nil, func(name string) bool { return listed[asInJSON(name)] })
}

// asInJSON replaces each byte that is not UTF-8, as happens to the paths in a request.
func asInJSON(name string) string { return string([]rune(name)) }

func fromDir(dir, scratch string, base func() (*Commit, error), include func(string) bool) (*Commit, error) {
	o := openObjects(inClear(scratch), "upload the directory again")
	tree := &Tree{objects: o, name: "the directory"}
	var err error
	if tree.root, err = o.writeFolder(dir, include); err == nil && len(o.borrowed) > 0 {
		err = tree.borrow(base)
	}
	if err != nil {
		return nil, fmt.Errorf("read directory %s: %w", dir, err)
	}
	return &Commit{Tree: tree}, nil
}

// writeFolder writes a folder and what include selects below it as objects.
func (o *objects) writeFolder(dir string, include func(string) bool) (plumbing.Hash, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return plumbing.ZeroHash, err
	}
	tree := &object.Tree{}
	for _, entry := range entries {
		name := filepath.Join(dir, entry.Name())
		if entry.Name() == ".git" || !include(name) {
			continue
		}
		made, err := o.writeEntry(name, entry, include)
		if err != nil {
			return plumbing.ZeroHash, err
		}
		tree.Entries = append(tree.Entries, made)
	}
	return o.writeTree(tree)
}

func (o *objects) writeTree(tree *object.Tree) (plumbing.Hash, error) {
	slices.SortFunc(tree.Entries, func(a, b object.TreeEntry) int { return cmp.Compare(sortName(a), sortName(b)) })
	encoded := o.git.NewEncodedObject()
	if err := tree.Encode(encoded); err != nil {
		return plumbing.ZeroHash, err
	}
	return o.git.SetEncodedObject(encoded)
}

// sortName is the name by which git orders a tree: folders as if they ended in
// a slash.
func sortName(e object.TreeEntry) string {
	if e.Mode == filemode.Dir {
		return e.Name + "/"
	}
	return e.Name
}

func (o *objects) writeEntry(path string, entry fs.DirEntry, include func(string) bool) (made object.TreeEntry, err error) {
	made.Name = entry.Name()
	switch entry.Type() {
	case fs.ModeDir:
		if inside, _ := os.ReadDir(path); len(inside) == 1 && inside[0].Name() == ".git" && inside[0].IsDir() {
			return o.markedEntry(path, made), nil
		}
		made.Mode = filemode.Dir
		made.Hash, err = o.writeFolder(path, include)
		return made, err
	case fs.ModeSymlink:
		target, err := os.Readlink(path)
		if err != nil {
			return made, err
		}
		made.Mode = filemode.Symlink
		made.Hash, err = o.writeBlob(strings.NewReader(target))
		return made, err
	case 0:
		return o.writeFile(path, made)
	}
	return made, fmt.Errorf("%s is not a regular file, directory or symlink", path)
}

// markedEntry completes the entry of a directory that has nothing but a directory .git.
func (o *objects) markedEntry(path string, made object.TreeEntry) object.TreeEntry {
	ids, _ := os.ReadDir(filepath.Join(path, ".git"))
	if len(ids) != 1 || !plumbing.IsHash(ids[0].Name()) {
		made.Mode = filemode.Submodule
		return made
	}
	made.Mode, made.Hash = filemode.Dir, plumbing.NewHash(ids[0].Name())
	o.borrowed = append(o.borrowed, made.Hash)
	return made
}

// borrow makes the base commit provide the directories that an upload only names.
func (t *Tree) borrow(base func() (*Commit, error)) error {
	const lacks = "it is too large to upload whole, and this manager lacks the commit that has the rest; try again once it has fetched the repository"
	if base == nil {
		return errors.New(lacks)
	}
	from, err := base()
	if err != nil {
		return fmt.Errorf("%s: %w", lacks, err)
	}
	for _, id := range t.objects.borrowed { // unlike read, any does not take a wrong ID for damage to the source's objects
		if kind, _, err := from.Tree.objects.any(id, maxFolder); err != nil || kind != plumbing.TreeObject || !from.Tree.mayLend(id) {
			return errors.New(lacks)
		}
	}
	t.objects.beside, t.elsewhere = []*objects{from.Tree.objects}, from.Tree.elsewhere
	return nil
}

// mayLend reports whether an object belongs to the tree's source. A store also has those of pull requests.
func (t *Tree) mayLend(id plumbing.Hash) bool { return t.held == nil || t.held()[id] }

func (o *objects) writeFile(path string, made object.TreeEntry) (object.TreeEntry, error) {
	info, err := os.Lstat(path)
	if err != nil {
		return made, err
	}
	if info.Size() > maxFolderFile {
		return made, fmt.Errorf("%s: %w", path, ErrTooLarge)
	}
	made.Mode = filemode.Regular
	if info.Mode().Perm()&0o100 != 0 {
		made.Mode = filemode.Executable
	}
	file, err := os.Open(path)
	if err != nil {
		return made, err
	}
	defer file.Close()
	made.Hash, err = o.writeBlob(file)
	return made, err
}

func (o *objects) writeBlob(from io.Reader) (plumbing.Hash, error) {
	encoded := o.git.NewEncodedObject()
	encoded.SetType(plumbing.BlobObject)
	w, err := encoded.Writer()
	if err != nil {
		return plumbing.ZeroHash, err
	}
	if _, err := io.Copy(w, from); err != nil {
		return plumbing.ZeroHash, err
	}
	if err := w.Close(); err != nil {
		return plumbing.ZeroHash, err
	}
	return o.git.SetEncodedObject(encoded)
}
