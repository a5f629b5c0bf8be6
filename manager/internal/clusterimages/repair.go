package clusterimages

import (
	"context"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/internal/backoff"
	"github.com/gitswarm/gitswarm/internal/sleep"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	pollInterval  = 2 * time.Second
	checkInterval = 5 * time.Minute // between checks that a node still has its copies
	checkTimeout  = 20 * time.Second
	maxRetryDelay = time.Minute
	maxRepairs    = 3 // at once
)

// term is a Controller's state for one leadership term.
type term struct {
	*Controller
	revisions revisionImages
	retained  uint64 // index of the view for which usage was last recorded
	checked   map[swarm.NodeID]nodeCheck
	repairs   errgroup.Group

	mu      sync.Mutex
	retries map[swarm.Digest]retry
}

type nodeCheck struct {
	at       time.Time
	since    time.Time // of the node's state
	instance string
}

type retry struct {
	failures int
	at       time.Time
}

// Run maintains the images until ctx is done.
func (c *Controller) Run(ctx context.Context) error {
	if c.Agents == nil {
		return nil
	}
	t := &term{Controller: c, checked: make(map[swarm.NodeID]nodeCheck), retries: make(map[swarm.Digest]retry)}
	t.repairs.SetLimit(maxRepairs)
	var registryImages sync.WaitGroup
	defer registryImages.Wait()
	registryImages.Go(func() { c.keepSpares(ctx) })
	registryImages.Go(func() { c.restorePulledImages(ctx) })
	for sleep.For(ctx, pollInterval) == nil {
		if len(c.Store.View().ClusterImages()) == 0 {
			continue
		}
		if err := t.retain(ctx); err != nil && ctx.Err() == nil {
			c.Log.Warn("failed to determine which images are in use; retrying", "err", err)
		}
		t.checkHolders(ctx)
		t.forgetFailedRestores()
		t.startRepairs(ctx)
		t.removeRestoredBlobs()
	}
	return t.repairs.Wait()
}

// checkHolders asks nodes whether they still have their copies: periodically, and whenever they
// come back, because their disk may have been replaced.
func (t *term) checkHolders(ctx context.Context) {
	view := t.Store.View()
	held := make(map[swarm.NodeID][]swarm.Digest)
	for _, image := range view.ClusterImages() {
		for _, node := range image.Nodes {
			held[node] = append(held[node], image.Manifest)
		}
	}
	for _, node := range view.Nodes() {
		last := t.checked[node.ID]
		fresh := time.Since(last.at) < checkInterval && last.since.Equal(node.Since) && last.instance == node.Description.Instance
		if fresh || node.State != swarm.NodeReady || len(held[node.ID]) == 0 {
			continue
		}
		missing, err := t.missingImages(ctx, node.ID, held[node.ID]...)
		for i := 0; i < len(missing) && err == nil; i++ {
			t.Log.Warn("a node has lost its copy of an image", "node", node.ID, "digest", missing[i])
			err = t.update(ctx, missing[i], func(image *swarm.ClusterImage) {
				image.Nodes = slices.DeleteFunc(slices.Clone(image.Nodes), func(id swarm.NodeID) bool { return id == node.ID })
			})
		}
		if err == nil { // otherwise it is checked again in the next round
			t.checked[node.ID] = nodeCheck{time.Now(), node.Since, node.Description.Instance}
		}
	}
}

func (c *Controller) missingImages(ctx context.Context, node swarm.NodeID, manifests ...swarm.Digest) ([]swarm.Digest, error) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	result, err := c.Agents.ImageCommand(ctx, node, wire.ImageCommand{Action: wire.ImageCheck, Digests: manifests})
	return result.Missing, err
}

// startRepairs replicates the images that have too few copies, starting with those in use.
func (t *term) startRepairs(ctx context.Context) {
	view := t.Store.View()
	images := slices.DeleteFunc(view.ClusterImages(), func(image swarm.ClusterImage) bool { return !needsRepair(view, image) })
	slices.SortStableFunc(images, func(a, b swarm.ClusterImage) int { return len(b.Services) - len(a.Services) })
	t.mu.Lock()
	defer t.mu.Unlock()
	previous := t.retries
	t.retries = make(map[swarm.Digest]retry)
	for _, image := range images {
		last := previous[image.Manifest]
		t.retries[image.Manifest] = last
		if _, busy := t.copying.Load(image.Manifest); busy || time.Now().Before(last.at) {
			continue
		}
		t.repairs.TryGo(func() error {
			if err := t.Replicate(ctx, image.Manifest); err != nil && ctx.Err() == nil && last.failures == 0 {
				t.Log.Warn("failed to add a copy of an image; retrying", "image", image.Name(), "digest", image.Manifest, "err", err)
			}
			t.mu.Lock()
			defer t.mu.Unlock()
			t.retries[image.Manifest] = retry{last.failures + 1, time.Now().Add(backoff.Delay(pollInterval, maxRetryDelay, last.failures))}
			return nil
		})
	}
}

func needsRepair(view *store.View, image swarm.ClusterImage) bool {
	if lasting := len(lastingHolders(view, image.Manifest)); lasting >= swarm.ImageCopies {
		return lasting < len(image.Nodes) || image.Problem != ""
	}
	spare := func(node swarm.Node) bool { return node.StoresImages() && !slices.Contains(image.Nodes, node.ID) }
	return !view.ImageAvailable(image.Manifest) || slices.ContainsFunc(view.Nodes(), spare)
}

// recoverImage finds a holder for an image that has none: a node that has pulled it for a task, or
// one that loads it from a backup.
func (c *Controller) recoverImage(ctx context.Context, image swarm.ClusterImage) error {
	for _, node := range c.Store.View().Nodes() {
		if node.State != swarm.NodeReady || node.Description.Level < swarm.BuildLevel {
			continue
		}
		if missing, err := c.missingImages(ctx, node.ID, image.Manifest); err == nil && len(missing) == 0 {
			return c.addHolder(ctx, image.Manifest, node.ID)
		}
	}
	return c.restore(ctx, image)
}
