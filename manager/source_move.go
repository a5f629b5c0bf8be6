package manager

import (
	"errors"
	"slices"
	"sync"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// siblings finds the stacks that a commit moves between a source and the others of its repository, branch and
// environment. Both sides decide from the commit's tree, so it does not matter which one reads it first: the
// giver leaves the stack alone, and the receiver adopts it like a detached one.
type siblings struct {
	tree   *gitsync.Tree
	others map[swarm.SourceID]func() (gitsync.Discovered, error)
}

func (r *renderer) siblingsOf(view *store.View, id swarm.SourceID, revision swarm.Revision, tree *gitsync.Tree) siblings {
	s := siblings{tree: tree, others: make(map[swarm.SourceID]func() (gitsync.Discovered, error))}
	own, _ := view.Source(id)
	for _, other := range view.Sources() {
		sameBranch := other.URL == own.URL && other.Status.Head.Branch() == revision.Branch()
		sameEnvironment := other.EnvironmentName() == own.EnvironmentName()
		if other.ID != id && sameBranch && sameEnvironment && r.store.Speaks(swarm.ChangeLevel) {
			s.others[other.ID] = sync.OnceValues(func() (gitsync.Discovered, error) {
				return gitsync.Discover(tree, search(view, other))
			})
		}
	}
	return s
}

// receive reports whether a sibling has a stack that has left its own source.
func (s siblings) receive(record swarm.StackRecord) bool {
	named := func(f gitsync.Found) bool { return f.Name == record.Name }
	for _, discover := range s.others {
		if found, err := discover(); err == nil && slices.ContainsFunc(found.Stacks, named) {
			return canChangeSource(record)
		}
	}
	return false
}

// unfetched returns an error if a sibling's stacks are unknown, because a file could not be fetched.
func (s siblings) unfetched() error {
	for _, discover := range s.others {
		if _, err := discover(); errors.Is(err, gitsync.ErrNotFetched) {
			return err
		}
	}
	return nil
}

// release reports whether a stack belongs to a sibling that no longer has it, not even under a new name.
func (s siblings) release(record swarm.StackRecord) bool {
	discover := s.others[record.Source]
	if discover == nil || !canChangeSource(record) {
		return false
	}
	found, err := discover()
	return err == nil && !slices.ContainsFunc(found.Stacks, func(f gitsync.Found) bool {
		return f.Name == record.Name || s.tree.FormerName(f) == record.Name
	})
}

// canChangeSource reports whether a stack follows git, and no earlier verdict is about to remove it.
func canChangeSource(record swarm.StackRecord) bool {
	removalPending := record.Head == swarm.Rendered{Revision: record.Head.Revision} // see removal
	return record.Preview == nil && record.Applied == nil && !isLeaving(record) && !removalPending
}

// adopts reports whether the commit takes over a stack of another source. A commit that is only read again
// may be older than the one that gave the stack to that source.
func (c *commit) adopts(record swarm.StackRecord) bool {
	giver, _ := c.view.Source(record.Source)
	current := c.revision != c.source.Status.Head || c.revision == giver.Status.Head
	return current && c.siblings.release(record)
}
