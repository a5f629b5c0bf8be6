package gitsync

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/format/packfile"
	"github.com/go-git/go-git/v5/storage/memory"

	"github.com/gitswarm/gitswarm/swarm"
)

// Change describes a commit that edits existing files.
type Change struct {
	Files       map[string][]byte // new contents by path; symbolic links are followed
	Message     string
	Name, Email string // of the author and committer
	At          time.Time
	Sign        func(payload []byte) (armored string, err error)
}

// NewCommit is a commit that exists only in memory until it is pushed.
type NewCommit struct {
	ID  string
	Raw []byte // the commit object

	parent swarm.Revision
	pack   []byte
}

// Child creates a signed commit whose parent is c.
func (c *Commit) Child(change Change) (*NewCommit, error) {
	w := &packWriter{objects: c.Tree.objects, added: memory.NewStorage()}
	files := make(map[string][]byte)
	for _, path := range slices.Sorted(maps.Keys(change.Files)) {
		resolved, err := c.Tree.editable(path)
		if err != nil {
			return nil, err
		}
		files[resolved] = change.Files[path]
	}
	root, err := w.editTree(c.Tree.root, files)
	if err != nil {
		return nil, err
	}
	if root == c.Tree.root {
		return nil, errors.New("create commit: no file changes")
	}

	identity := fmt.Sprintf("%s <%s> %d +0000", change.Name, change.Email, change.At.Unix())
	headers := fmt.Sprintf("tree %s\nparent %s\nauthor %s\ncommitter %[3]s\n", root, c.id(), identity)
	signature, err := change.Sign([]byte(headers + "\n" + change.Message))
	if err != nil {
		return nil, err
	}
	headers += "gpgsig " + strings.ReplaceAll(strings.TrimSpace(signature), "\n", "\n ") + "\n"
	raw := []byte(headers + "\n" + change.Message)
	id := w.add(plumbing.CommitObject, raw)

	var pack bytes.Buffer
	if _, err := packfile.NewEncoder(&pack, w.added, false).Encode(w.ids, 0); err != nil {
		return nil, fmt.Errorf("create commit: %w", err)
	}
	return &NewCommit{ID: id.String(), Raw: raw, parent: c.Revision, pack: pack.Bytes()}, nil
}

// editable resolves the path of a regular file whose content git stores itself.
func (t *Tree) editable(path string) (string, error) {
	resolved, entry, err := t.findOwn(path)
	if errors.Is(err, ErrSubmodule) {
		return "", fmt.Errorf("edit %s: the file is in the submodule %s; override the value in a file of this repository", path, resolved)
	}
	if err != nil {
		return "", t.failed(path, err)
	}
	if !entry.Mode.IsRegular() {
		return "", fmt.Errorf("edit %s: not a regular file", path)
	}
	data, _ := t.objects.read(plumbing.BlobObject, entry.hash, maxPointer) // a larger file is not a pointer
	if _, large := readPointer(data); large {
		return "", fmt.Errorf("edit %s: the file is stored in Git LFS; commit it as an ordinary file", path)
	}
	return resolved, nil
}

// packWriter collects the objects that a commit adds to its parent's.
type packWriter struct {
	objects *objects
	added   *memory.Storage
	ids     []plumbing.Hash
}

func (w *packWriter) add(kind plumbing.ObjectType, data []byte) plumbing.Hash {
	object := &plumbing.MemoryObject{}
	object.SetType(kind)
	_, _ = object.Write(data) // writes to memory cannot fail
	id, _ := w.added.SetEncodedObject(object)
	if !slices.Contains(w.ids, id) {
		w.ids = append(w.ids, id)
	}
	return id
}

// editTree replaces object IDs in the raw tree, so that all other entries and all modes stay exactly
// as they are. The paths are relative to the tree and must exist.
func (w *packWriter) editTree(id plumbing.Hash, files map[string][]byte) (plumbing.Hash, error) {
	data, err := w.objects.read(plumbing.TreeObject, id, maxFolder)
	if err != nil {
		return id, err
	}
	data = slices.Clone(data)
	for rest := data; len(rest) > 0; {
		header, tail, _ := bytes.Cut(rest, []byte{0}) // an entry is "MODE NAME\0" and an object ID
		if len(tail) < len(id) {
			return id, fmt.Errorf("tree %s: %w", id, errDamaged)
		}
		_, name, _ := strings.Cut(string(header), " ")
		entry, below := plumbing.Hash(tail[:len(id)]), make(map[string][]byte)
		for path, content := range files {
			if inner, found := strings.CutPrefix(path, name+"/"); found {
				below[inner] = content
			}
		}
		if content, found := files[name]; found {
			entry = w.add(plumbing.BlobObject, content)
		} else if len(below) > 0 {
			if entry, err = w.editTree(entry, below); err != nil {
				return id, err
			}
		}
		rest = tail[copy(tail, entry[:]):]
	}
	return w.add(plumbing.TreeObject, data), nil
}
