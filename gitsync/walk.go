package gitsync

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"
)

// ErrTooManyFiles means that a commit, or a directory that is walked, has too many entries.
var ErrTooManyFiles = fmt.Errorf("more than %d files", maxFiles)

// ID returns the git object ID of an entry of a Tree. That of a submodule is its pinned commit.
func (e Entry) ID() string { return e.hash.String() }

// Walk visits everything below a directory, parents first, with paths relative to that directory.
// It does not follow symlinks or read files, so entries have a Target but no Size. If visit
// returns fs.SkipDir for a directory, Walk does not enter it, and so does not fetch a submodule.
func (t *Tree) Walk(ctx context.Context, dir string, visit func(path string, entry Entry) error) error {
	_, root, err := t.find(dir)
	if err == nil && !root.IsDir() {
		err = errors.New("is not a directory")
	}
	if err == nil && !root.submodule {
		err = root.tree.provideBelow(ctx, root.hash)
	}
	if err != nil {
		return t.failed(dir, err)
	}
	seen := 0
	var below func(at string, n node) error
	below = func(at string, n node) error {
		if strings.Count(at, "/") >= maxDepth || len(at) > maxPath {
			return t.tooDeep(at)
		}
		n, entries, err := n.open()
		if err != nil {
			return t.failed(path.Join(dir, at), err)
		}
		if seen += len(entries); seen > maxFiles {
			return t.tooManyFiles()
		}
		for _, entry := range entries {
			child, name := n.child(entry), childPath(at, entry.Name)
			if !child.Mode.IsRegular() {
				if err := n.tree.describe(&child.Entry); err != nil {
					return t.failed(name, err)
				}
			}
			if err = ctx.Err(); err == nil {
				err = visit(name, child.Entry)
			}
			if err == nil && child.IsDir() {
				err = below(name, child)
			}
			if err != nil && !errors.Is(err, fs.SkipDir) {
				return err
			}
		}
		return nil
	}
	return below("", root)
}

func (t *Tree) tooDeep(at string) error {
	return fmt.Errorf("%.80s… of %s: directories are nested more than %d deep", at, t.name, maxDepth)
}

func (t *Tree) tooManyFiles() error {
	return fmt.Errorf("%s has %w: use a smaller repository", t.name, ErrTooManyFiles)
}
