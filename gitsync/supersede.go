package gitsync

import (
	"context"
	"fmt"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/gitswarm/gitswarm/swarm"
)

// Supersedes reports whether the commit of older is an ancestor of newer's, and no ref has been reset to it since.
// A reset is certain if the ref that newer was read from names older's commit now. For a commit that was read by its
// ID, a reset is assumed if some ref names older's commit, and none names newer's.
func (s *Syncer) Supersedes(ctx context.Context, source swarm.Source, credential swarm.Credential, newer, older swarm.Revision) (bool, error) {
	from, err := s.open(source, credential)
	if err != nil {
		return false, err
	}
	refs, err := from.refs(ctx)
	from.close()
	if err != nil {
		return false, fmt.Errorf("list refs: %w", err)
	}
	var olderIsTip, newerIsTip bool
	for name, id := range refs {
		isOlder := id.String() == older.Commit()
		if isOlder && shortRef(plumbing.ReferenceName(name)) == newer.Branch() {
			return false, nil
		}
		if !strings.HasPrefix(name, "refs/tags/") { // tags do not move
			olderIsTip, newerIsTip = olderIsTip || isOlder, newerIsTip || id.String() == newer.Commit()
		}
	}
	if olderIsTip && !newerIsTip {
		return false, nil
	}
	return s.WentPast(ctx, source, credential, newer, func(ancestor swarm.Revision) bool { return ancestor.Commit() == older.Commit() })
}

func (l *local) refs(context.Context) (all map[string]plumbing.Hash, err error) {
	defer recovered(&err)
	if err := l.open(); err != nil {
		return nil, err
	}
	refs, err := l.objects.git.IterReferences()
	if err != nil {
		return nil, err
	}
	all = map[string]plumbing.Hash{}
	return all, refs.ForEach(func(ref *plumbing.Reference) error {
		if ref.Type() == plumbing.HashReference {
			all[ref.Name().String()] = ref.Hash()
		}
		return nil
	})
}

func (r *remote) refs(ctx context.Context) (_ map[string]plumbing.Hash, err error) {
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	defer recovered(&err)
	conn, adv, err := r.connect(ctx)
	if err != nil {
		return nil, explain(err)
	}
	conn.close()
	return adv.References, nil
}
