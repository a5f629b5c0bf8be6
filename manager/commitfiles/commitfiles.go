// Package commitfiles shows the files of a commit to the loader of Compose files, which does
// not know git.
package commitfiles

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/gitsync/compose"
)

// Of returns the files of a commit.
func Of(tree *gitsync.Tree) compose.Tree { return files{tree} }

type files struct{ tree *gitsync.Tree }

// ReadFile returns a file's content.
func (t files) ReadFile(path string, limit int64) ([]byte, error) {
	data, err := t.tree.ReadFile(path, limit)
	if unusable, ok := errors.AsType[*gitsync.Unusable](err); ok {
		return nil, &compose.Unusable{Text: unusable.Text}
	}
	if errors.Is(err, gitsync.ErrTooLarge) {
		return nil, fmt.Errorf("%w: %w", compose.ErrTooLarge, err)
	}
	return data, err
}

// ReadDir lists a folder.
func (t files) ReadDir(path string) ([]compose.Entry, error) {
	found, err := t.tree.ReadDir(path)
	if unusable, ok := errors.AsType[*gitsync.Unusable](err); ok {
		return nil, &compose.Unusable{Text: unusable.Text}
	}
	if err != nil {
		return nil, err
	}
	entries := make([]compose.Entry, 0, len(found))
	for _, e := range found {
		entries = append(entries, compose.Entry{
			Name: e.Name, Kind: kindOf(e.Mode), Size: e.Size, Executable: e.Mode.Perm()&0o111 != 0, Target: e.Target,
			Submodule: e.IsSubmodule(),
		})
	}
	return entries, nil
}

func kindOf(mode fs.FileMode) compose.Kind {
	switch {
	case mode.IsRegular():
		return compose.KindFile
	case mode.IsDir():
		return compose.KindFolder
	case mode&fs.ModeSymlink != 0:
		return compose.KindSymlink
	}
	return compose.KindOther
}
