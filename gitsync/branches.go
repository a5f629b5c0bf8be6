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

func (l *local) inBranch(_ context.Context, id plumbing.Hash) (found bool, err error) {
	defer recovered(&err)
	if err := l.open(); err != nil {
		return false, err
	}
	refs, err := l.objects.git.IterReferences()
	if err != nil {
		return false, err
	}
	var tips []merge.ID
	err = refs.ForEach(func(ref *plumbing.Reference) error {
		if ref.Name().IsBranch() && ref.Type() == plumbing.HashReference {
			tips = append(tips, ref.Hash())
		}
		return nil
	})
	if err != nil || slices.Contains(tips, merge.ID(id)) {
		return err == nil, err
	}
	known, err := l.objects.history(maxHistory, tips...)
	_, found = known[id]
	return found, err
}

func (r *remote) inBranch(ctx context.Context, id plumbing.Hash) (found bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	defer recovered(&err)
	conn, adv, err := r.connect(ctx)
	if err != nil {
		return false, explain(err)
	}
	conn.close()
	var tips []plumbing.Hash
	for _, name := range slices.Sorted(maps.Keys(adv.References)) {
		if plumbing.ReferenceName(name).IsBranch() {
			tips = append(tips, adv.References[name])
		}
	}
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
