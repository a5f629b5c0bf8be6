package sources

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// maxSkipped bounds the search for a recorded ancestor, which costs a fetch for each commit.
const maxSkipped = 20

// ChangedAgain returns the stacks that an ancestor of the source's head changed, and that a later commit
// changed again or removed. If the source skipped that ancestor, its version of those stacks was never deployed.
//
// If a stack is named, only that one is considered, and a change that the ancestor inherited counts as its own
// unless it was deployed.
func (s *Sources) ChangedAgain(
	ctx context.Context, source swarm.Source, search gitsync.Search, ancestor swarm.Revision, named swarm.StackName,
) (_ []swarm.StackName, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("compare %s with %s: %w", ancestor.Short(), source.Status.Head.Short(), err)
		}
	}()
	c := comparison{s.config, s.config.Store.View(), source, search}
	head, headErr := c.Syncer.Commit(source, source.Status.Head)
	commit, err := c.fetch(ctx, ancestor, "-skipped")
	if err := errors.Join(headErr, err); err != nil {
		return nil, err
	}
	later, err := c.changedStacks(commit.Tree, head.Tree)
	later = slices.DeleteFunc(later, func(name swarm.StackName) bool { return named != "" && name != named })
	if err != nil || len(later) == 0 {
		return nil, err
	}
	base, err := c.base(ctx, commit, named)
	if err != nil {
		return nil, err
	}
	own, err := c.changedStacks(commit.Tree, base)
	return slices.DeleteFunc(later, func(name swarm.StackName) bool { return !slices.Contains(own, name) }), err
}

// A comparison compares the stacks in the commits of one source.
type comparison struct {
	Config
	view   *store.View
	source swarm.Source
	search gitsync.Search
}

func (c comparison) fetch(ctx context.Context, revision swarm.Revision, cache swarm.SourceID) (*gitsync.Commit, error) {
	if commit, err := c.Syncer.Commit(c.source, revision); err == nil {
		return commit, nil
	}
	credential, err := Credential(ctx, c.Blobs, c.source.Credential)
	if err != nil {
		return nil, err
	}
	separate := c.source
	separate.ID += cache // so that the source itself does not hold the commit
	return c.Syncer.FetchRevision(ctx, separate, credential, revision)
}

// base returns the tree of a commit's parent, or nil. For a named stack, it returns that of the nearest
// recorded ancestor instead, or nil unless its version of the stack was deployed.
func (c comparison) base(ctx context.Context, commit *gitsync.Commit, named swarm.StackName) (_ *gitsync.Tree, err error) {
	for i := 0; i < maxSkipped && len(commit.Parents) > 0; i++ {
		parent := swarm.NewRevision(c.source.Status.Head.Branch(), commit.Parents[0])
		if commit, err = c.fetch(ctx, parent, "-skipped-parent"); err != nil {
			return nil, err
		}
		change, recorded := c.view.CommitResult(c.source.ID, parent.Commit())
		if read := recorded && change.Refusal == ""; named == "" || read && c.deployed(named, change) {
			return commit.Tree, nil
		} else if read {
			break
		}
	}
	return nil, nil
}

// deployed reports whether the version of a stack in a recorded commit succeeded, or is older than the records.
func (c comparison) deployed(stack swarm.StackName, commit changelog.Change) bool {
	last := commit
	for change := range c.view.RecentChanges() {
		earlier := change.Kind == changelog.Commit && change.Source == commit.Source && !change.Began.After(commit.Began)
		if earlier && change.Part(stack) != nil {
			last, _ = c.view.CommitResult(change.Source, change.Revision.Commit())
		}
	}
	part := last.Part(stack)
	return part == nil || part.State.Outcome == changelog.Succeeded
}

// changedStacks returns the stacks that differ between two trees, or that only one has. The other may be nil.
func (c comparison) changedStacks(tree, other *gitsync.Tree) (names []swarm.StackName, err error) {
	paths, err := tree.Changed(other)
	if err != nil {
		return nil, err
	}
	ours, ourErr := c.discover(tree)
	theirs, theirErr := c.discover(other)
	if err := cmp.Or(ourErr, theirErr); err != nil {
		return nil, err
	}
	all := maps.Clone(theirs)
	maps.Copy(all, ours)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		reads := []string{all[name].Dir + "/"} // the inputs of a stack that does not exist are unknown
		if record, _ := c.view.Stack(name); record.Source == c.source.ID && len(record.Inputs.Paths) > 0 {
			reads = record.Inputs.Paths
		}
		if !gitsync.Same(ours[name], theirs[name]) || gitsync.Touches(paths, all[name], reads) {
			names = append(names, name)
		}
	}
	return names, nil
}

func (c comparison) discover(tree *gitsync.Tree) (map[swarm.StackName]gitsync.Found, error) {
	stacks := make(map[swarm.StackName]gitsync.Found)
	if tree != nil {
		discovered, err := gitsync.Discover(tree, c.search) // a commit that would be refused has no stacks
		if errors.Is(err, gitsync.ErrNotFetched) {
			return nil, err
		}
		for _, found := range discovered.Stacks {
			stacks[found.Name] = found
		}
	}
	return stacks, nil
}
