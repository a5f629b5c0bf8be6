package gitsync

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/gitswarm/gitswarm/gitsync/merge"
	"github.com/gitswarm/gitswarm/swarm"
)

// maxHistory is the maximum number of commits searched for a merge base.
const maxHistory = 200_000

// ErrApart indicates that no common ancestor of two commits could be found.
var ErrApart = errors.New("cannot find a merge base")

// history maps each loaded commit to its parents.
type history map[merge.ID][]merge.ID

// findMergeBase returns the best common ancestor of two commits. If there are several, it picks one
// deterministically. It calls deepen repeatedly to load more history, until deepen reports that no
// more is available.
func findMergeBase(theirs, ours *Commit, deepen func() (known history, last bool, err error)) (base plumbing.Hash, err error) {
	pair := fmt.Sprintf("%s and %s", theirs.Revision.Short(), ours.Revision.Short())
	for prevLen := 0; ; {
		known, last, err := deepen()
		if err != nil {
			return base, fmt.Errorf("read the history of %s: %w", pair, err)
		}
		bases, certain := merge.Bases(known, theirs.id(), ours.id())
		switch complete := len(known) == prevLen; { // deepening added no commits
		case (certain || complete) && len(bases) > 0:
			return bases[0], nil
		case certain:
			return base, fmt.Errorf("%w: %s have no common ancestor: merge one into the other with `git merge --allow-unrelated-histories`", ErrApart, pair)
		case complete:
			return base, fmt.Errorf("%w: %s have no common ancestor in the repository, which may be a shallow clone: run `git fetch --unshallow` in it", ErrApart, pair)
		case last:
			return base, fmt.Errorf("%w: %s diverged too many commits ago: merge %s into %s first", ErrApart, pair, ours.Revision.Branch(), theirs.Revision.Branch())
		}
		prevLen = len(known)
	}
}

func (c *Commit) id() plumbing.Hash { return plumbing.NewHash(c.Revision.Commit()) }

// history loads the given commits and their ancestors, breadth first, up to the limit. Missing
// commits are skipped; they mark the boundary of a shallow history.
func (o *objects) history(limit int, from ...merge.ID) (history, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	known := history{}
	for queue := from; len(queue) > 0 && len(known) < limit; queue = queue[1:] {
		id := queue[0]
		if _, read := known[id]; read {
			continue
		}
		parents, err := o.parents(id)
		if errors.Is(err, plumbing.ErrObjectNotFound) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("commit %s: %w", id, err)
		}
		known[id], queue = parents, append(queue, parents...)
	}
	return known, nil
}

// parents returns all parents of a commit. It reads only the headers, because it is called for
// every commit of a long history. The caller must hold mu.
func (o *objects) parents(id plumbing.Hash) (parents []merge.ID, err error) {
	if other := o.owner(id); other != nil {
		other.mu.Lock()
		defer other.mu.Unlock()
		return other.parents(id)
	}
	defer recovered(&err)
	o.closeSoon()
	commit, err := o.git.EncodedObject(plumbing.CommitObject, id)
	if err != nil {
		return nil, err
	}
	r, err := commit.Reader()
	if err != nil {
		return nil, err
	}
	defer r.Close()
	lines := bufio.NewScanner(io.LimitReader(r, maxCommit))
	for lines.Scan() && len(lines.Bytes()) > 0 { // a blank line ends the headers
		if parent, ok := bytes.CutPrefix(lines.Bytes(), []byte("parent ")); ok {
			parents = append(parents, plumbing.NewHash(string(parent)))
		}
	}
	return parents, lines.Err()
}

// contains reports whether an object exists. It does not rescan for new packfiles.
func (o *objects) contains(id plumbing.Hash) (found bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if _, read := o.folders[id]; read {
		return true
	}
	var panicErr error
	defer recovered(&panicErr)
	return o.git.HasEncodedObject(id) == nil
}

// sinceFork finds the merge base of two commits and passes it to the callback. The merge base is
// valid only until the callback returns.
func (s *Syncer) sinceFork(ctx context.Context, source swarm.Source, credential swarm.Credential, theirs, ours *Commit, use func(base *Commit) error) error {
	if slices.Contains(theirs.Parents, ours.Revision.Commit()) { // as in most new pull requests
		return use(ours)
	}
	from, err := s.open(source, credential)
	if err != nil {
		return err
	}
	defer from.close()
	return from.sinceFork(ctx, theirs, ours, use)
}

// ChangedSince is like Changed, but reports only the changes made since the commit diverged from
// the source's branch. It is equivalent to `git diff head...commit`.
func (s *Syncer) ChangedSince(ctx context.Context, source swarm.Source, credential swarm.Credential, commit *Commit) (changed []string, err error) {
	err = s.MergeBase(ctx, source, credential, commit, func(base *Commit) (err error) {
		changed, err = commit.Tree.Changed(base.Tree)
		return err
	})
	return changed, err
}

// MergeBase calls use with the commit at which another one diverged from the source's branch. That commit
// is valid only until use returns.
func (s *Syncer) MergeBase(ctx context.Context, source swarm.Source, credential swarm.Credential, commit *Commit, use func(*Commit) error) error {
	head, err := s.Fetch(ctx, source, credential)
	if err != nil {
		return err
	}
	return s.sinceFork(ctx, source, credential, commit, head, use)
}

func (l *local) sinceFork(_ context.Context, theirs, ours *Commit, use func(base *Commit) error) (err error) {
	defer recovered(&err)
	if err := l.open(); err != nil {
		return err
	}
	limit := 10
	id, err := findMergeBase(theirs, ours, func() (history, bool, error) {
		limit = min(limit*100, maxHistory)
		known, err := l.objects.history(limit, theirs.id(), ours.id())
		return known, limit == maxHistory, err
	})
	if err != nil {
		return err
	}
	base, err := l.objects.commit("", id)
	if err != nil {
		return err
	}
	return use(base)
}
