package stack

import (
	"context"
	"errors"
	"maps"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/cli/internal/gitrepo"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/worktree"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// packUpload archives dir. If it is too large, as it is with a large mount, the archive only names the
// directories that are the same in the source's latest commit.
func packUpload(ctx context.Context, a *cli.App, source, dir, top string, omit worktree.Filter) (*worktree.Archive, error) {
	archive, err := worktree.Pack(dir, top, omit, nil)
	if !errors.Is(err, worktree.ErrTooLarge) {
		return archive, err
	}
	root, _, err := worktree.Find(dir)
	if err != nil {
		return nil, err
	}
	var sources []status.Source
	if err := a.Get(ctx, "/v1/sources", nil, &sources); err != nil {
		return nil, err
	}
	known := map[string]string{}
	for _, s := range sources {
		if source == "" || source == s.ID {
			dirs, _ := gitrepo.UnchangedDirs(ctx, root, swarm.Revision(s.Head).Commit()) // without them, Pack says what to do
			maps.Copy(known, dirs)
		}
	}
	return worktree.Pack(dir, top, omit, known)
}
