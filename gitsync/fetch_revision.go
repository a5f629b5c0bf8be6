package gitsync

import (
	"context"
	"errors"
	"fmt"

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
	r.store.mu.Lock()
	defer r.store.mu.Unlock()
	if err := r.store.open(); err != nil {
		return nil, err
	}
	if r.store.head == id {
		return r.store.objects.commit(r.branch, id)
	}
	for _, depth := range fetchDepths {
		if commit, err = r.receiveAncestor(ctx, id, depth); err == nil {
			break
		}
	}
	return commit, err
}

// receiveAncestor replaces the store's objects with the branch's history, if that contains the commit.
func (r *remote) receiveAncestor(ctx context.Context, id plumbing.Hash, depth packp.DepthCommits) (*Commit, error) {
	conn, err := r.dial(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.close()
	adv, err := conn.refs()
	if err != nil {
		return nil, err
	}
	branch, tip, err := pickBranch(adv, nil, r.branch)
	if err != nil {
		return nil, err
	}
	request, body, err := historyRequest(adv, depth, false, []plumbing.Hash{tip})
	if err != nil {
		return nil, err
	}
	response, err := conn.ask(body)
	if err != nil {
		return nil, err
	}
	defer response.Close()
	pack, err := packIn(response, request)
	if err != nil {
		return nil, err
	}
	return r.store.add(ctx, pack, r.maxPack, branch, id, true)
}
