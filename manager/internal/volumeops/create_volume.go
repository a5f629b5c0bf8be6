package volumeops

import (
	"context"
	"errors"
	"fmt"

	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// CreateVolume creates a volume that stacks can reference as external. If driver options are given,
// they describe the storage to use, such as a network share. Otherwise the volume is created on the
// given node, or by default on the least loaded node.
func (c *Controller) CreateVolume(ctx context.Context, name string, node swarm.NodeID, opts map[string]string, by string) (swarm.KeptVolume, error) {
	volume, err := c.newVolume(name, node, opts)
	if err == nil {
		err = c.state.Propose(ctx, store.Command{By: by, PutVolume: &volume})
	}
	if err != nil {
		return volume, fmt.Errorf("create volume %s: %w", name, err)
	}
	return volume, nil
}

func (c *Controller) newVolume(name string, node swarm.NodeID, opts map[string]string) (swarm.KeptVolume, error) {
	name, err := compose.ExternalVolume(name)
	if err != nil {
		return swarm.KeptVolume{}, err
	}
	view := c.store.View()
	volume := swarm.KeptVolume{ID: swarm.NewExternalVolumeID(name), Asked: true, Created: c.store.Now()}
	for _, existing := range view.VolumesOf(swarm.ServiceID(volume.ID).Stack()) {
		if existing.ID == volume.ID {
			return volume, errors.New("volume already exists; see `gitswarm volume ls`")
		}
	}
	if len(opts) > 0 {
		if node != "" {
			return volume, errors.New("a volume with driver_opts is not tied to a node; omit --node")
		}
		mount, err := compose.ReadDriverOpts(opts)
		volume.Mount = &mount
		return volume, err
	}
	if node == "" {
		node = c.leastLoadedNode(view)
	}
	found, known := view.Node(node)
	if !known || !placement.TakesTasks(found) {
		return volume, errors.New("no node is available for the volume; run `gitswarm node ls` to see which nodes accept replicas")
	}
	volume.Node = node
	return volume, nil
}

// leastLoadedNode returns the schedulable node with the fewest tasks.
func (c *Controller) leastLoadedNode(view *store.View) (best swarm.NodeID) {
	load := c.state.Placer.Load()
	for _, node := range view.Nodes() {
		if placement.TakesTasks(node) && (best == "" || load[node.ID] < load[best]) {
			best = node.ID
		}
	}
	return best
}

// OperatorVolume looks up a volume that was created with CreateVolume.
func OperatorVolume(view *store.View, id swarm.VolumeID) (swarm.KeptVolume, bool) {
	for _, volume := range view.VolumesOf(swarm.ServiceID(id).Stack()) {
		if volume.ID == id && volume.Asked && volume.Dropped.IsZero() && !volume.Moved() {
			return volume, true
		}
	}
	return swarm.KeptVolume{}, false
}
