package manager

import (
	"context"
	"maps"
	"slices"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/manager/internal/manual"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/policy/rulefile"
	"github.com/gitswarm/gitswarm/swarm"
)

// sourceCache is what the leader remembers of a source between two commits.
type sourceCache struct {
	tree     *gitsync.Tree
	compared bool // what other builds rendered was compared with what this one would
	gives    bool // a stack waits for another source to adopt it
	found    map[swarm.StackName]gitsync.Found
	reads    map[swarm.StackName][]string        // a stack that this leader has not loaded is not in it
	was      map[swarm.StackName]swarm.StackName // of stacks that were never accepted: the former name, or ""
	rules    []*rulefile.Set                     // that judged its stacks
	unread   map[swarm.StackName]bool            // never accepted and never read: they may be any stack's new name
}

func newSourceCache(tree *gitsync.Tree) *sourceCache {
	return &sourceCache{
		tree: tree, found: make(map[swarm.StackName]gitsync.Found), reads: make(map[swarm.StackName][]string),
		was: make(map[swarm.StackName]swarm.StackName), unread: make(map[swarm.StackName]bool),
	}
}

// carry copies a stack's entries from the previous cache. Once it is accepted, its former name is free.
func (c *sourceCache) carry(old *sourceCache, name swarm.StackName, accepted bool) {
	if reads, known := old.reads[name]; known {
		c.reads[name] = reads
	}
	if accepted {
		return
	}
	if was, known := old.was[name]; known {
		c.was[name] = was
	}
	if old.unread[name] {
		c.unread[name] = true
	}
}

// lacksSubmodule reports whether a stack was refused while one of its submodules was unavailable.
// Such a stack is retried, because the remedy may not be a commit to this repository.
func (c *sourceCache) lacksSubmodule(record swarm.StackRecord) bool {
	return c != nil && record.Problem != nil && record.Problem.Kind == swarm.ProblemLoad && c.tree.LacksSubmodule(c.reads[record.Name])
}

// settled reports whether nothing but a commit can change the stack's answer.
func settled(record swarm.StackRecord) bool {
	if record.Held() {
		return true
	}
	if record.Name == "" {
		return false
	}
	return record.Problem == nil || record.Problem.Kind == swarm.ProblemApproval || record.Problem.Kind == swarm.ProblemQuarantine
}

// restoreCache remembers a stack that an earlier leader has read: what from, and its
// former name, if it still waits to be accepted under the new one.
func (a *accepter) restoreCache(ctx context.Context, cache *sourceCache, record swarm.StackRecord) error {
	if record.Inputs.Digest != "" {
		cache.reads[record.Name] = record.Inputs.Paths
	}
	if record.Accepted.Content != "" {
		return nil
	}
	stack, err := a.content(ctx, record.Head.Content)
	if err != nil {
		return err
	}
	if stack == nil {
		cache.unread[record.Name] = true
		return nil
	}
	if cache.was[record.Name] = stack.Was; record.Transfer != nil && record.Transfer.From != "" {
		cache.was[record.Name] = record.Transfer.From
	}
	return nil
}

// renamed returns the stacks that have left the tree, and that a new one is about to continue.
func (c *sourceCache) renamed() map[swarm.StackName]bool {
	names := make(map[swarm.StackName]bool)
	for _, was := range c.was {
		_, stays := c.found[was]
		names[was] = !stays
	}
	return names
}

// noteDepartures records which stacks the cached tree removes or renames.
func (p *proposal) noteDepartures(cache *sourceCache) error {
	p.removed, p.renamed = removedStacks(p.view, p.source.ID, cache, p.superseded), cache.renamed()
	if len(p.removed) > 0 {
		if err := p.siblings.unfetched(); err != nil {
			return err
		}
	}
	cache.gives = slices.ContainsFunc(p.removed, p.siblings.receive)
	p.removed = slices.DeleteFunc(p.removed, p.siblings.receive)
	p.unread = slices.Sorted(maps.Keys(cache.unread))
	fromGit := func(e swarm.Ended) bool { return e.To.Revision.Branch() != manual.AppliedRef }
	for record := range p.view.EachStack() {
		_, found := cache.found[record.Name]
		absent := record.Source == p.source.ID && !found && !p.renamed[record.Name]
		if absent && record.Applied != nil && slices.ContainsFunc(record.History, fromGit) {
			p.strays = append(p.strays, *record)
		}
	}
	return nil
}

// removedStacks returns the stacks of a source that its tree no longer has,
// less those that others take over under a new name.
func removedStacks(view *store.View, source swarm.SourceID, cache *sourceCache, superseded planSet) []swarm.StackRecord {
	renamed := cache.renamed()
	var removed []swarm.StackRecord
	for record := range view.EachStack() {
		if record.Held() && record.Head.Content == "" && !superseded[admissionOf(*record)] { // its removal was judged already
			continue
		}
		if record.Applied != nil { // by hand: nobody expects the tree to have it
			continue
		}
		if _, there := cache.found[record.Name]; record.Source == source && !there && !record.Removing && !renamed[record.Name] {
			removed = append(removed, *record)
		}
	}
	return removed
}
