package gitsync

import (
	"context"
	"errors"
)

// ID returns the git object ID of an entry of a Tree.
func (e Entry) ID() string { return e.hash.String() }

// Walk visits everything below a directory, parents first, with paths relative to that directory.
// It does not follow symlinks or read files, so entries have a Target but no Size.
func (t *Tree) Walk(ctx context.Context, dir string, visit func(path string, entry Entry) error) error {
	_, root, err := t.find(dir)
	if err == nil && !root.IsDir() {
		err = errors.New("is not a directory")
	}
	if err != nil {
		return t.failed(dir, err)
	}
	return walk(ctx, &Tree{objects: t.objects, root: root.hash, name: t.name}, nil, func(path string, entry Entry) error {
		if !entry.Mode.IsRegular() {
			if err := t.describe(&entry); err != nil {
				return t.failed(path, err)
			}
		}
		return visit(path, entry)
	})
}
