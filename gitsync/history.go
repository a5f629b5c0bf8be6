package gitsync

import (
	"context"
	"fmt"
	"os"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/gitswarm/gitswarm/swarm"
)

// maxAncestors is how many commits of a branch are searched for a commit that was never synced.
const maxAncestors = 1_000

// WentPast reports whether match returns true for any ancestor of the given head commit. It
// searches the last 1,000 commits, or the last 50 if the server does not support partial clone
// filters.
func (s *Syncer) WentPast(ctx context.Context, source swarm.Source, credential swarm.Credential, head swarm.Revision, match func(swarm.Revision) bool) (found bool, err error) {
	from, err := s.open(source, credential)
	if err != nil {
		return false, err
	}
	defer from.close()
	headID := plumbing.NewHash(head.Commit())
	err = from.before(ctx, headID, func(known history) bool {
		for id := range known {
			found = found || id != headID && match(swarm.NewRevision(head.Branch(), plumbing.Hash(id).String()))
		}
		return found
	})
	if err != nil {
		return false, fmt.Errorf("read the history of %s: %w", head.Short(), err)
	}
	return found, nil
}

func (l *local) before(_ context.Context, id plumbing.Hash, visit func(history) bool) (err error) {
	defer recovered(&err)
	if err := l.open(); err != nil {
		return err
	}
	known, err := l.objects.history(maxAncestors, id)
	if err == nil {
		visit(known)
	}
	return err
}

func (r *remote) before(ctx context.Context, id plumbing.Hash, visit func(history) bool) (err error) {
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	defer recovered(&err)
	fetcher, err := r.newHistoryFetcher()
	if err != nil {
		return err
	}
	defer os.RemoveAll(fetcher.dir)

	for _, depth := range fetchDepths {
		known, err := fetcher.read(ctx, depth, id)
		if err != nil {
			return fmt.Errorf("fetch %s: %w", r.place(), explain(err))
		}
		if visit(known) || !fetcher.filtered || depth >= maxAncestors || len(known) < int(depth) {
			return nil
		}
	}
	return nil
}
