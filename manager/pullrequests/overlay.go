package pullrequests

import (
	"context"
	"errors"
	"path"
	"slices"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/gitsync/compose"
)

// tree returns the files to build the preview from. These are the pull request's files, except that
// override files come from the source's accepted commit. Encrypted files are decrypted only with
// the preview keys.
func (a *applier) tree(files compose.Tree) compose.Tree {
	return &overlay{Tree: files, accepted: a.accepted.Tree, names: a.rules.Overrides, open: a.open}
}

// open decrypts a file with the preview keys.
func (a *applier) open(name string, data []byte) ([]byte, error) {
	plaintext, err := a.Secrets.OpenWith(context.Background(), Environment, name, data)
	if _, ok := errors.AsType[*gitsync.Unusable](err); ok { // its own advice is to add a key to the file
		return nil, &compose.Unusable{Text: "cannot be decrypted in a preview, because any pull request could then read it; " +
			"create a separate file with test values (`gitswarm secret edit preview.env --env " + Environment + "`), " +
			"and use that one in a Compose file listed under previews.overrides"}
	}
	return plaintext, err
}

// An overlay is a pull request's file tree with some files replaced by their versions in the
// source's accepted commit. The replaced files are selected by base name, in any directory.
type overlay struct {
	compose.Tree
	accepted *gitsync.Tree
	names    []string
	open     func(name string, data []byte) ([]byte, error)
}

// Open decrypts a file.
func (o *overlay) Open(name string, data []byte) ([]byte, error) { return o.open(name, data) }

// overrides looks up a path in the source's accepted commit. It returns false if the pull request's
// version of the file should be used instead.
func (o *overlay) overrides(name string) (entry gitsync.Entry, ok bool) {
	if !slices.Contains(o.names, path.Base(name)) {
		return entry, false
	}
	entry, err := o.accepted.Stat(name)
	return entry, err == nil && entry.Mode.IsRegular()
}

// ReadFile returns a file's content.
func (o *overlay) ReadFile(name string, limit int64) ([]byte, error) {
	if _, ok := o.overrides(name); ok {
		return o.accepted.ReadFile(name, limit)
	}
	return o.Tree.ReadFile(name, limit)
}

// ReadDir lists a directory, including its override files.
func (o *overlay) ReadDir(dir string) ([]compose.Entry, error) {
	entries, err := o.Tree.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	for _, name := range o.names {
		if entry, ok := o.overrides(path.Join(dir, name)); ok {
			entries = append(slices.DeleteFunc(slices.Clone(entries), func(e compose.Entry) bool { return e.Name == name }),
				compose.Entry{Name: name, Kind: compose.KindFile, Size: entry.Size})
		}
	}
	return entries, nil
}
