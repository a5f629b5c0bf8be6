package clusterimages

import (
	"context"
	"errors"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/internal/controller"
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
	retries   controller.Retries[swarm.Digest]
}

type nodeCheck struct {
	at       time.Time
	since    time.Time // of the node's state
	instance string
}

// Run maintains the images until ctx is done.
func (c *Controller) Run(ctx context.Context) error {
	if c.Agents == nil {
		return nil
	}
	t := &term{Controller: c, checked: make(map[swarm.NodeID]nodeCheck)}
	t.repairs.SetLimit(maxRepairs)
	err := controller.Run(ctx, c.Log, controller.PollLater("images", pollInterval, t.reconcile), c.spareController(), c.restoreController())
	return errors.Join(err, t.repairs.Wait())
}

func (t *term) reconcile(ctx context.Context) error {
	if len(t.Store.View().ClusterImages()) == 0 {
		return nil
	}
	err := t.retain(ctx)
	t.checkHolders(ctx)
	t.forgetFailedRestores()
	t.startRepairs(ctx)
	t.removeRestoredBlobs()
	return err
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
		controller.Step(ctx, checkTimeout)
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
	for _, image := range images {
		if _, busy := t.copying.Load(image.Manifest); busy || t.retries.Waiting(image.Manifest) {
			continue
		}
		t.repairs.TryGo(func() error {
			err := t.Replicate(ctx, image.Manifest)
			view, outcome := t.Store.View(), err
			if after, _ := view.ClusterImage(image.Manifest); err == nil && needsRepair(view, after) {
				outcome = errTooFewCopies
			}
			if _, repeated := t.retries.Record(image.Manifest, outcome, pollInterval, maxRetryDelay); err != nil && ctx.Err() == nil && !repeated {
				t.Log.Warn("failed to add a copy of an image; retrying", "image", image.Name(), "digest", image.Manifest, "err", err)
			}
			return nil
		})
	}
}

var errTooFewCopies = errors.New("the image still has too few copies")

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
