package builds

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const cacheRemovalTimeout = time.Minute

// productionBuild returns the newest successful build of the service that a preview's service is a copy
// of, or else of another service of that stack. It returns the zero Build if there is none.
func productionBuild(state State, source swarm.SourceID, preview string, service swarm.ServiceID) (found swarm.Build) {
	if preview == "" {
		return found
	}
	stack := previewenv.OriginalName(preview, service.Stack())
	for _, build := range state.Builds() {
		switch {
		case build.Preview != "" || build.Source != source || build.State != swarm.BuildSucceeded:
		case slices.Contains(build.Services, swarm.NewServiceID(stack, service.Name())):
			return build
		case found.ID == "" && build.For(stack):
			found = build
		}
	}
	return found
}

// seedScope names the cache that previews of the build's stack start from, or returns "" if there are none.
func (a *attempt) seedScope() string {
	build := a.build
	if build.Preview == "" && a.sourceHasPreviews() {
		return cacheScope(build)
	}
	if production := productionBuild(a.Store.View(), build.Source, build.Preview, build.Services[0]); production.ID != "" {
		return cacheScope(production)
	}
	return ""
}

// sourceHasPreviews is false if gitswarm.yaml cannot be read, which only makes the next preview slower.
func (a *attempt) sourceHasPreviews() bool {
	source, found := a.Store.View().Source(a.build.Source)
	if !found {
		return false
	}
	head, err := a.Git.Commit(source, source.Status.Head)
	if err != nil {
		return false
	}
	previews, _ := gitsync.FindPreviews(head.Tree, gitsync.Search{Path: source.Path, Rule: source.Discovery})
	return previews != nil
}

// A previewCache is the cache of a preview's stack on one node.
type previewCache struct {
	node  swarm.NodeID
	scope string
	stack swarm.StackName
}

// notePreviewCache remembers that a node may have the cache of a build.
func (c *Controller) notePreviewCache(build swarm.Build, node swarm.NodeID) {
	if build.Preview != "" && node != "" {
		c.previewCaches.LoadOrStore(previewCache{node, cacheScope(build), build.Services[0].Stack()}, false)
	}
}

// removePreviewCaches asks nodes to remove the caches of previews that are gone. The next sweep repeats a
// request that fails. What a change of leader leaves behind is the first that a node evicts.
func (c *Controller) removePreviewCaches(ctx context.Context, view *store.View) {
	for _, build := range view.Builds() {
		c.notePreviewCache(build, build.Node)
	}
	for key := range c.previewCaches.Range {
		cache := key.(previewCache)
		_, inUse := view.Stack(cache.stack)
		switch node, known := view.Node(cache.node); {
		case !known || node.Description.Level < previewenv.Level:
			c.previewCaches.Delete(cache)
		case !inUse && node.State == swarm.NodeReady && c.previewCaches.CompareAndSwap(cache, false, true):
			c.workers.Go(func() { c.removePreviewCache(ctx, cache) })
		}
	}
}

func (c *Controller) removePreviewCache(ctx context.Context, cache previewCache) {
	ctx, cancel := context.WithTimeout(ctx, cacheRemovalTimeout)
	defer cancel()
	if _, err := c.Agents.ImageCommand(ctx, cache.node, wire.ImageCommand{Action: wire.PreviewCacheRemove, Name: cache.scope}); err != nil {
		c.previewCaches.Store(cache, false)
		c.report(ctx, fmt.Errorf("remove the build cache of %s: %w", cache.stack, err))
		return
	}
	c.previewCaches.Delete(cache)
}
