package gitsync

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/gitswarm/gitswarm/gitsync/merge"
	"github.com/gitswarm/gitswarm/swarm"
)

// InBranch reports whether a commit is the tip of one of the repository's branches, or a recent ancestor of one.
// A forge also serves the commits of forks, but only someone who may push can add one to a branch.
func (s *Syncer) InBranch(ctx context.Context, source swarm.Source, credential swarm.Credential, revision swarm.Revision) (bool, error) {
	from, err := s.open(source, credential)
	if err != nil {
		return false, err
	}
	defer from.close()
	found, err := from.inBranch(ctx, plumbing.NewHash(revision.Commit()))
	if err != nil {
		return false, fmt.Errorf("search the branches for %s: %w", revision.Short(), err)
	}
	return found, nil
}

func (l *local) inBranch(ctx context.Context, id plumbing.Hash) (found bool, err error) {
	defer recovered(&err)
	refs, err := l.refs(ctx)
	if err != nil {
		return false, err
	}
	var tips []merge.ID
	for _, tip := range branchTips(refs) {
		tips = append(tips, tip)
	}
	if slices.Contains(tips, merge.ID(id)) {
		return true, nil
	}
	known, err := l.objects.history(maxHistory, tips...)
	_, found = known[id]
	return found, err
}

func (r *remote) inBranch(ctx context.Context, id plumbing.Hash) (found bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	defer recovered(&err)
	refs, err := r.refs(ctx)
	if err != nil {
		return false, err
	}
	tips := branchTips(refs)
	if len(tips) == 0 || slices.Contains(tips, id) {
		return len(tips) > 0, nil
	}
	fetcher, err := r.newHistoryFetcher()
	if err != nil {
		return false, err
	}
	defer os.RemoveAll(fetcher.dir)
	known, err := fetcher.read(ctx, fetchDepths[0], tips[:min(len(tips), maxSearchedRefs)]...)
	if err != nil {
		return false, explain(err)
	}
	_, found = known[id]
	return found, nil
}

// branchTips returns the commits of the branches among refs, in the order of their names.
func branchTips(refs map[string]plumbing.Hash) (tips []plumbing.Hash) {
	for _, name := range slices.Sorted(maps.Keys(refs)) {
		if plumbing.ReferenceName(name).IsBranch() {
			tips = append(tips, refs[name])
		}
	}
	return tips
}
