package gitsync

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp"

	"github.com/gitswarm/gitswarm/swarm"
)

// FetchRevision is like Fetch for a commit that may no longer be the tip of its branch. By default,
// git does not serve such a commit by ID, so it falls back to fetching the branch's history.
func (s *Syncer) FetchRevision(ctx context.Context, source swarm.Source, credential swarm.Credential, revision swarm.Revision) (*Commit, error) {
	source.Branch = revision.Commit()
	commit, err := s.Fetch(ctx, source, credential)
	if !errors.Is(err, errNoFetchByID) {
		return commit, err
	}
	where, err := parseURL(source.URL)
	if err != nil {
		return nil, err
	}
	source.Branch = revision.Branch()
	from := newRemote(s, source, where, credential)
	defer from.close()
	if commit, err = from.fetchAncestor(ctx, plumbing.NewHash(revision.Commit())); err != nil {
		return nil, fmt.Errorf("search the history of %s: %w", from.place(), explain(err))
	}
	access := submoduleAccess{syncer: s, source: source, where: where, unreviewed: &unreviewed{credential}}
	return linkedOrigin{from, s.largeServer(source, where), access}.link(commit, nil)
}

func (r *remote) fetchAncestor(ctx context.Context, id plumbing.Hash) (commit *Commit, err error) {
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	defer recovered(&err)
	if commit, err := r.kept(swarm.NewRevision(r.branch, id.String())); !errors.Is(err, fs.ErrNotExist) {
		return commit, err
	}
	for _, depth := range fetchDepths {
		if commit, err = r.receiveAncestor(ctx, id, depth); err == nil {
			break
		}
	}
	return commit, err
}

// receiveAncestor fetches the branch's history, and holds the commit if that contains it.
func (r *remote) receiveAncestor(ctx context.Context, id plumbing.Hash, depth packp.DepthCommits) (*Commit, error) {
	conn, adv, err := r.connect(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.close()
	branch, tip, err := pickBranch(adv, nil, r.branch)
	if err != nil {
		return nil, err
	}
	return r.receive(ctx, conn, adv, r.wishFor(adv, []plumbing.Hash{asked(adv, tip)}, depth), arrival{branch: branch, commit: id, ancestorOf: tip})
}
