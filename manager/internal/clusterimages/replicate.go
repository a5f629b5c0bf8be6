package clusterimages

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/shorten"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/internal/imagepeers"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	copyTimeout     = time.Hour // nodes detect stalled transfers themselves
	maxCopyFailures = 5         // nodes that one call of Replicate tries in vain
)

// Replicate returns once an image is on two nodes, or on one if no other node can store images. It
// tries the preferred nodes first.
func (c *Controller) Replicate(ctx context.Context, manifest swarm.Digest, prefer ...swarm.NodeID) error {
	done := make(chan struct{})
	defer close(done)
	for {
		other, busy := c.copying.LoadOrStore(manifest, done)
		if !busy {
			break
		}
		select {
		case <-other.(chan struct{}):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	defer c.copying.Delete(manifest)

	err := c.addCopies(ctx, manifest, prefer)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return cmp.Or(err, c.update(ctx, manifest, func(image *swarm.ClusterImage) {
		if image.Problem = ""; err != nil {
			image.Problem = shorten.Runes(err.Error(), 500)
		}
		// A holder that is down or drained keeps its copy until it has been replaced.
		if lasting := lastingHolders(c.Store.View(), manifest); len(lasting) >= swarm.ImageCopies {
			image.Nodes = lasting
		}
	}))
}

func (c *Controller) addCopies(ctx context.Context, manifest swarm.Digest, prefer []swarm.NodeID) (failure error) {
	for failed := make(map[swarm.NodeID]bool); len(failed) < maxCopyFailures; {
		view := c.Store.View()
		image, known := view.ClusterImage(manifest)
		nodes := slices.DeleteFunc(candidates(view, image, prefer), func(node swarm.NodeID) bool { return failed[node] })
		var err error
		switch {
		case !known:
			return ErrLost
		case len(lastingHolders(view, manifest)) >= swarm.ImageCopies:
			return nil
		case !view.ImageAvailable(manifest):
			err = c.recoverImage(ctx, image)
		case len(nodes) > 0:
			if err = c.copyTo(ctx, nodes[0], image.Repository, manifest); err != nil {
				failed[nodes[0]], failure = true, fmt.Errorf("copy the image to another node: %w", err)
				continue
			}
			err = c.addHolder(ctx, manifest, nodes[0])
		case slices.ContainsFunc(view.Nodes(), reconnecting):
			err = sleep.For(ctx, 200*time.Millisecond)
		default:
			return failure
		}
		if err != nil {
			return err
		}
	}
	return failure
}

// reconnecting reports whether a node could store images, but has not reached this leader yet.
func reconnecting(node swarm.Node) bool {
	unknown := node.State == swarm.NodeUnknown
	node.State = swarm.NodeReady
	return unknown && node.StoresImages()
}

func (c *Controller) copyTo(ctx context.Context, node swarm.NodeID, name string, manifest swarm.Digest) error {
	ctx, cancel := context.WithTimeout(ctx, copyTimeout)
	defer cancel()
	_, err := c.Agents.ImageCommand(ctx, node, wire.ImageCommand{Action: wire.ImageCopy, Name: name, Manifest: manifest})
	return err
}

func (c *Controller) addHolder(ctx context.Context, manifest swarm.Digest, node swarm.NodeID) error {
	return c.update(ctx, manifest, func(image *swarm.ClusterImage) { image.Nodes = union(image.Nodes, node) })
}

// lastingHolders returns the holders that are neither down nor drained.
func lastingHolders(view *store.View, manifest swarm.Digest) []swarm.NodeID {
	return slices.DeleteFunc(view.ImageHolders(manifest), func(id swarm.NodeID) bool {
		node, _ := view.Node(id)
		return node.Availability == swarm.NodeDrained
	})
}

// candidates returns the nodes that could become holders of an image, best first: those that run it
// anyway, those that have its newest relative, and then the others. Nodes low on space come last.
func candidates(view *store.View, image swarm.ClusterImage, prefer []swarm.NodeID) (nodes []swarm.NodeID) {
	var relative swarm.ClusterImage
	for _, other := range view.ClusterImages() {
		if other.Repository == image.Repository && other.Manifest != image.Manifest && other.Added.After(relative.Added) {
			relative = other
		}
	}
	score := make(map[swarm.NodeID]int)
	for _, node := range relative.Nodes {
		score[node] = 1
	}
	for _, node := range prefer {
		score[node] = 2
	}
	for _, service := range image.Services {
		for task := range view.EachTask(service.Stack()) {
			if task.Service == service && task.Status.State.Running() {
				score[task.Node] = 2
			}
		}
	}
	for _, node := range view.Nodes() {
		if node.StoresImages() && !slices.Contains(image.Nodes, node.ID) {
			nodes = append(nodes, node.ID)
		}
		if node.Description.LowSpace != "" {
			score[node.ID] = -1
		}
	}
	nodes = imagepeers.Rank(image.Repository, nodes)
	slices.SortStableFunc(nodes, func(a, b swarm.NodeID) int { return score[b] - score[a] })
	return nodes
}
