package dispatcher

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// imagesTimeout is how long a node may take to list or prune its images.
const imagesTimeout = 5 * time.Minute

// Images lists or prunes the images of a node.
func (s *streams) Images(ctx context.Context, node swarm.NodeID, request swarm.ImageRequest) ([]swarm.NodeImage, error) {
	ctx, cancel := context.WithTimeout(ctx, imagesTimeout)
	defer cancel()
	response, err := callNode(ctx, s, node, wire.ImagesRPC, &request)
	if err != nil {
		return nil, err
	}
	return response.Images, nil
}

// NeededImages returns the images that the session's node must keep. For each stack with a task or
// a standby copy on that node, these are the images that it needs now or after a rollback. The node
// may prune all other images, so NeededImages never returns a partial list.
func (d *Dispatcher) NeededImages(ctx context.Context, session string) ([]swarm.NeededImage, error) {
	node, live := d.nodeOf(session)
	if !live {
		return nil, errors.New("the session has ended")
	}
	if err := d.authorize(ctx, node); err != nil {
		return nil, err
	}
	view := d.config.Store.View()
	stacks := stacksWithCopiesOn(view, node)
	for _, task := range view.TasksOn(node) {
		stacks = append(stacks, task.Service.Stack())
	}
	slices.Sort(stacks)

	needed := storedImages(view, node)
	for _, name := range slices.Compact(stacks) {
		record, _ := view.Stack(name)
		for _, revision := range neededRevisions(record) {
			services, err := d.specs.revisions.load(ctx, d.config.Blobs, revision.content)
			if err != nil {
				return nil, fmt.Errorf("stack %s: %w", name, err)
			}
			for _, service := range services {
				needed = append(needed, swarm.NeededImage{
					Manifest: service.manifest, Service: swarm.NewServiceID(name, service.name), Rollback: revision.rollback,
				})
			}
		}
	}
	return needed, nil
}

// storedImages returns the cluster images of which a node must keep its copy. While an image has no
// holder, any node may have the last copy.
func storedImages(view *store.View, node swarm.NodeID) (needed []swarm.NeededImage) {
	for _, image := range view.ClusterImages() {
		if slices.Contains(image.Nodes, node) || !view.ImageAvailable(image.Manifest) {
			needed = append(needed, swarm.NeededImage{Manifest: image.Manifest, Stored: true})
		}
	}
	return needed
}

// stacksWithCopiesOn returns the stacks that may start on a node after a failover or a move.
func stacksWithCopiesOn(view *store.View, node swarm.NodeID) (stacks []swarm.StackName) {
	for _, v := range view.Volumes() {
		if !v.Current() || !ownership.NeedsCopyOn(v, node) {
			continue
		}
		stacks = append(stacks, view.VolumeOwner(v.ID))
		if v.Asked { // any stack may mount an external volume
			for _, task := range view.TasksOn(v.Node) {
				stacks = append(stacks, task.Service.Stack())
			}
		}
	}
	return stacks
}

type neededRevision struct {
	content  swarm.Digest
	rollback bool
}

// neededRevisions returns the revisions whose images a stack needs. These are the accepted
// revision, the last healthy revision (the target of an automatic rollback), and the healthy
// revision before that (the target of `gitswarm rollback`).
func neededRevisions(record swarm.StackRecord) []neededRevision {
	needed := []neededRevision{{content: record.Healthy.Content}}
	if record.Accepted.Content != record.Healthy.Content {
		needed = append(needed, neededRevision{content: record.Accepted.Content})
	}
	for _, ended := range record.History {
		if content := ended.To.Content; ended.Phase == swarm.PhaseHealthy && content != record.Healthy.Content {
			return append(needed, neededRevision{content: content, rollback: true})
		}
	}
	return needed
}
