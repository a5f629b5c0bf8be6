package gitsync

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/go-git/go-billy/v5/memfs"
	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/filemode"
	"github.com/go-git/go-git/v5/plumbing/object"

	"github.com/gitswarm/gitswarm/gitsync/merge"
	"github.com/gitswarm/gitswarm/swarm"
)

// maxMergeSize is the size in bytes of the largest file that is merged line by line.
const maxMergeSize = 1 << 20

// Merged is the result of merging a commit into a branch.
type Merged struct {
	Commit    *Commit         // the commit being merged, with its tree replaced by the merged tree
	Into      swarm.Revision  // head of the target branch
	Known     bool            // the branch already contains the commit
	Conflicts []swarm.Finding // merge conflicts, one per path
	Changed   []string        // files changed by the commit since the merge base; see Changed
}

// Merge merges the head of a source's branch into the given target branch, in memory. Fetched
// commits are held under the source's ID, so a caller that fetches an untracked branch must use a
// separate ID, as with Fetch.
func (s *Syncer) Merge(ctx context.Context, source swarm.Source, credential swarm.Credential, into string) (*Merged, error) {
	var refs sharedRefs
	theirs, err := s.fetch(ctx, source, credential, &refs)
	if err != nil {
		return nil, err
	}
	source.Branch = into
	ours, err := s.fetch(ctx, source, credential, &refs)
	if err != nil {
		return nil, err
	}

	merged := &Merged{Into: ours.Revision}
	err = s.sinceFork(ctx, source, credential, theirs, ours, func(base *Commit) (err error) {
		var conflicts []merge.Unmerged
		merged.Known = base.id() == theirs.id()
		if merged.Changed, err = theirs.Tree.Changed(base.Tree); err != nil {
			return err
		}
		merged.Commit, conflicts, err = mergeTrees(base, ours, theirs)
		for _, c := range conflicts {
			merged.Conflicts = append(merged.Conflicts, swarm.Finding{
				Rule: "merge", Class: swarm.Refused, File: c.Path, Text: c.Why + ": merge " + ours.Revision.Branch() + " into your branch",
			})
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("merge %s into %s: %w", theirs.Revision.Short(), ours.Revision.Short(), err)
	}
	return merged, nil
}

// mergeTrees performs a three-way merge. It returns a copy of the incoming commit (theirs) that has
// the merged tree. New objects are stored in memory only.
func mergeTrees(base, ours, theirs *Commit) (*Commit, []merge.Unmerged, error) {
	overlay := openObjects(memfs.New(), theirs.Tree.objects.remedy)
	overlay.beside, overlay.facts = []*objects{theirs.Tree.objects, ours.Tree.objects, base.Tree.objects}, theirs.Tree.objects.facts
	root, conflicts, err := merge.Trees(mergeObjects{overlay}, base.Tree.root, ours.Tree.root, theirs.Tree.root)
	if err != nil {
		return nil, nil, err
	}
	overlay.beside = overlay.beside[:2] // the result refers to no object that only the base has
	merged, tree := *theirs, *theirs.Tree
	tree.objects, tree.root, tree.super, merged.Tree = overlay, root, tree.super.forOtherTree(), &tree
	return &merged, conflicts, nil
}

// owner returns the underlying store that an object should be read from. It returns nil if the
// receiver's own store should be used.
func (o *objects) owner(id plumbing.Hash) *objects {
	if len(o.beside) == 0 || o.git.HasEncodedObject(id) == nil {
		return nil
	}
	i := slices.IndexFunc(o.beside, func(other *objects) bool { return other.contains(id) })
	return o.beside[max(i, 0)] // if no store has it, the first one reports the error
}

// mergeObjects adapts objects to the merge.Objects interface.
type mergeObjects struct{ *objects }

// Folder returns the entries of a tree, sorted by name.
func (m mergeObjects) Folder(id merge.ID) ([]merge.Entry, error) {
	entries, err := m.folder(id)
	converted := make([]merge.Entry, 0, len(entries))
	for _, e := range entries {
		converted = append(converted, merge.Entry{Name: e.Name, Mode: e.Mode, ID: e.hash})
	}
	return converted, err
}

// File returns the content of a blob, or merge.ErrTooLarge.
func (m mergeObjects) File(id merge.ID) ([]byte, error) {
	data, err := m.read(plumbing.BlobObject, id, maxMergeSize)
	if errors.Is(err, ErrTooLarge) {
		return nil, merge.ErrTooLarge
	}
	return data, err
}

// AddFile stores a merged file as a blob.
func (m mergeObjects) AddFile(content []byte) (merge.ID, error) {
	return m.writeBlob(bytes.NewReader(content))
}

// AddFolder stores a merged directory as a tree.
func (m mergeObjects) AddFolder(entries []merge.Entry) (merge.ID, error) {
	tree := &object.Tree{}
	for _, e := range entries {
		mode := filemode.Submodule
		if e.Mode != gitlink {
			var err error
			if mode, err = filemode.NewFromOSFileMode(e.Mode); err != nil {
				return merge.ID{}, err
			}
		}
		tree.Entries = append(tree.Entries, object.TreeEntry{Name: e.Name, Mode: mode, Hash: e.ID})
	}
	return m.writeTree(tree)
}
