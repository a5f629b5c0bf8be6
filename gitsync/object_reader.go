package gitsync

import (
	"fmt"

	"github.com/go-git/go-billy/v5/memfs"
	"github.com/go-git/go-git/v5/plumbing"
)

// ObjectReader provides git objects by their hexadecimal ID. Its methods are not called concurrently.
type ObjectReader interface {
	ObjectSize(id string) (int64, error)
	ReadObject(id string) ([]byte, error)
}

// ReadCommit opens a commit whose objects the caller provides, for repositories that this package
// cannot read itself, such as partial clones and linked work trees.
func ReadCommit(from ObjectReader, branch, id string) (*Commit, error) {
	o := openObjects(memfs.New(), "check the repository with `git fsck`")
	o.external = from
	return o.commit(branch, plumbing.NewHash(id))
}

func (o *objects) loadExternal(id plumbing.Hash, limit int64) ([]byte, error) {
	size, err := o.external.ObjectSize(id.String())
	if err != nil {
		return nil, err
	}
	if size > limit {
		return nil, fmt.Errorf("%w: %d bytes, the limit is %d", ErrTooLarge, size, limit)
	}
	return o.external.ReadObject(id.String())
}
