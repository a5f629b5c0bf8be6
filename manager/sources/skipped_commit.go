package sources

import (
	"context"
	"errors"
	"fmt"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/swarm"
)

// ChangedAgain returns the stacks that an ancestor of the source's head changed, and that a later commit
// changed again. If the source skipped that ancestor, its version of those stacks was never deployed.
func (s *Sources) ChangedAgain(ctx context.Context, id swarm.SourceID, ancestor swarm.Revision) ([]swarm.StackName, error) {
	view := s.config.Store.View()
	source, _ := view.Source(id)
	own, later, err := s.changedPaths(ctx, source, ancestor)
	if err != nil {
		return nil, fmt.Errorf("compare %s with %s: %w", ancestor.Short(), source.Status.Head.Short(), err)
	}
	var names []swarm.StackName
	for record := range view.EachStack() {
		touches := func(paths []string) bool { return gitsync.Touches(paths, gitsync.Found{}, record.Inputs.Paths) }
		if record.Source == id && touches(own) && touches(later) {
			names = append(names, record.Name)
		}
	}
	return names, nil
}

// changedPaths returns what an ancestor of the source's head changed, and what has changed since.
func (s *Sources) changedPaths(ctx context.Context, source swarm.Source, ancestor swarm.Revision) (own, later []string, err error) {
	credential, err := Credential(ctx, s.config.Blobs, source.Credential)
	if err != nil {
		return nil, nil, err
	}
	fetch := func(revision swarm.Revision, cache swarm.SourceID) (*gitsync.Commit, error) {
		if commit, err := s.config.Syncer.Commit(source, revision); err == nil {
			return commit, nil
		}
		separate := source
		separate.ID += cache // objects of its own, which the hourly cleanup removes
		return s.config.Syncer.FetchRevision(ctx, separate, credential, revision)
	}
	head, err := s.config.Syncer.Commit(source, source.Status.Head)
	if err != nil {
		return nil, nil, err
	}
	commit, err := fetch(ancestor, "-skipped")
	if err != nil {
		return nil, nil, err
	}
	parent := &gitsync.Commit{}
	if len(commit.Parents) > 0 {
		if parent, err = fetch(swarm.NewRevision(ancestor.Branch(), commit.Parents[0]), "-skipped-parent"); err != nil {
			return nil, nil, err
		}
	}
	own, ownErr := commit.Tree.Changed(parent.Tree)
	later, err = head.Tree.Changed(commit.Tree)
	return own, later, errors.Join(ownErr, err)
}
