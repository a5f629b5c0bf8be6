package clusterimages

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/internal/util/backoff"
	"github.com/gitswarm/gitswarm/manager/internal/imagepeers"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	sparePollInterval = 5 * time.Second
	spareRefresh      = time.Hour // keeps a spare copy from expiring
	maxSpareNodes     = 32        // that are considered for each image
)

// soleUse is a registry image that runs on only one node.
type soleUse struct {
	name string
	task swarm.Task
}

type spare struct {
	failures int
	at       time.Time    // of the next attempt
	node     swarm.NodeID // empty if the last attempt failed
}

// spareController copies each registry image that runs on only one node to a second node, so that its
// replicas can be rescheduled while the registry is unavailable. A spare copy is only a cache: it
// is not recorded, and gives way under disk pressure.
func (c *Controller) spareController() controller.Controller {
	spares := make(map[swarm.Digest]spare)
	var uses map[swarm.Digest]soleUse
	var index uint64
	return controller.PollLater("spare-images", sparePollInterval, func(ctx context.Context) error {
		if view := c.Store.View(); view.Index() != index && len(view.Nodes()) > 1 {
			uses, index = c.soleUses(ctx, view), view.Index()
			maps.DeleteFunc(spares, func(manifest swarm.Digest, _ spare) bool { return uses[manifest].name == "" })
		}
		for _, manifest := range slices.Sorted(maps.Keys(uses)) {
			last, use := spares[manifest], uses[manifest]
			node, _ := c.Store.View().Node(last.node)
			if time.Now().Before(last.at) && (last.node == "" || node.StoresImages() && node.ID != use.task.Node) {
				continue
			}
			controller.Step(ctx, copyTimeout)
			next := spare{at: time.Now().Add(spareRefresh), node: c.placeSpare(ctx, manifest, use)}
			if next.node == "" {
				next.failures, next.at = last.failures+1, time.Now().Add(backoff.Delay(sparePollInterval, spareRefresh, last.failures))
			}
			spares[manifest] = next
		}
		return nil
	})
}

// soleUses ignores previews, jobs and stacks that are being rolled out.
func (c *Controller) soleUses(ctx context.Context, view *store.View) map[swarm.Digest]soleUse {
	uses, spread := make(map[swarm.Digest]soleUse), make(map[swarm.Digest]bool)
	for record := range view.EachStack() {
		if record.Preview != nil || record.Healthy.Content != record.Accepted.Content {
			continue
		}
		stack, _ := c.Content(ctx, record.Healthy.Content) // the reconciler reports the error
		if stack == nil {
			continue
		}
		for task := range view.EachTask(record.Name) {
			service, _ := stack.Service(task.Service.Name())
			node, _ := view.Node(task.Node)
			if service.Mode != swarm.Replicated || task.Run != nil || task.Spec != service.Spec || !task.Status.State.Running() ||
				!node.StoresImages() || swarm.IsClusterImage(service.Task.Image) {
				continue
			}
			manifest := service.Task.Manifest
			first, seen := uses[manifest]
			spread[manifest] = spread[manifest] || seen && first.task.Node != task.Node
			if !seen || len(service.Task.Mounts) == 0 { // a volume may tie the other task to its node
				uses[manifest] = soleUse{service.Task.Image, *task}
			}
		}
	}
	maps.DeleteFunc(uses, func(manifest swarm.Digest, _ soleUse) bool { return spread[manifest] })
	return uses
}

// placeSpare returns the node that now has a spare copy, or "". Only a node that could run the task
// gets its image.
func (c *Controller) placeSpare(ctx context.Context, manifest swarm.Digest, use soleUse) swarm.NodeID {
	view := c.Store.View()
	var nodes []swarm.NodeID
	for _, node := range view.Nodes() {
		if node.StoresImages() && node.ID != use.task.Node && node.Description.LowSpace == "" {
			nodes = append(nodes, node.ID)
		}
	}
	for _, node := range imagepeers.Rank(string(manifest), nodes)[:min(len(nodes), maxSpareNodes)] {
		if !c.Fits(ctx, view, use.task, node) {
			continue
		}
		if err := c.copyTo(ctx, node, use.name, manifest); err != nil {
			c.Log.Debug("failed to place a spare copy of an image", "image", use.name, "err", err)
			break
		}
		return node
	}
	return ""
}
