package standby

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// A Simulation runs the controller's automatic failovers on a fork of the state. It contacts no node.
type Simulation struct{ controller *Controller }

// NewSimulation returns a Simulation in which the lost nodes' leases end at leaseEnd. Config.Store must
// belong to a store.Fork. Config.Agents and Config.Pull are not used.
func NewSimulation(config Config, leaseEnd time.Time) Simulation {
	config.Agents = recordedDisks{config.Store, leaseEnd}
	return Simulation{New(config)}
}

// Step does the next action for each group on a lost node: it begins or refuses a failover, or completes
// one that has begun.
func (s Simulation) Step(ctx context.Context) error {
	c, view := s.controller, s.controller.Store.View()
	if err := c.index.update(ctx, view, store.Touched{Everything: true}, c.Content); err != nil {
		return err
	}
	groups := c.findGroups(view, true)
	for _, key := range slices.Sorted(maps.Keys(groups)) {
		g := groups[key]
		action := c.actionFor(view, g)
		if !isLost(view, g.Node) || action != actionDecide && action != actionFailOver {
			continue
		}
		if err := s.run(ctx, action, g, &c.stateOf(key).memory); err != nil {
			return err
		}
	}
	return nil
}

func (s Simulation) run(ctx context.Context, do action, g Group, m *memory) error {
	c := s.controller
	if do == actionDecide {
		return c.decide(ctx, g, m)
	}
	g.Volumes = slices.DeleteFunc(slices.Clone(g.Volumes), func(v swarm.KeptVolume) bool {
		return ownership.HoldOn(v, nil).Operation != ownership.Failover
	})
	if err := c.tryFailOver(ctx, g, m); err != nil { // nothing changes in a fork that a retry could wait for
		return c.propose(ctx, store.UpdateStandby{Node: g.Node, Volumes: g.IDs(), Abandon: describe(c.Store.View(), err)})
	}
	return nil
}

// recordedDisks implements Agents for nodes whose disks have exactly what the records say.
type recordedDisks struct {
	store    *store.Store
	leaseEnd time.Time
}

func (d recordedDisks) InspectStandby(_ context.Context, node swarm.NodeID, ids []swarm.VolumeID) (copies []swarm.StandbyInfo, _ error) {
	for _, id := range ids {
		for _, v := range d.store.View().CopiesOf(id) {
			if v.Current() && v.Standby.Node == node {
				copies = append(copies, swarm.StandbyInfo{Volume: id, From: v.Node, Stamp: v.Standby.Stamp, Taken: v.Standby.Taken})
			}
		}
	}
	return copies, nil
}

func (d recordedDisks) PromoteStandby(ctx context.Context, node swarm.NodeID, ids []swarm.VolumeID, _ time.Time) ([]swarm.StandbyInfo, error) {
	return d.InspectStandby(ctx, node, ids)
}

func (d recordedDisks) Fence(_ context.Context, _ swarm.NodeID, commit func(time.Time, uint64) error) error {
	return commit(time.Now().Add(d.leaseEnd.Sub(d.store.Now())), 0) // commit expects this host's time
}

func (recordedDisks) MeasureVolume(context.Context, swarm.NodeID, swarm.VolumeID) (size, free int64, err error) {
	return 0, 0, errors.ErrUnsupported
}

func (recordedDisks) SyncVolumes(context.Context, swarm.VolumeSync, func(swarm.SyncProgress)) (swarm.SyncResult, error) {
	return swarm.SyncResult{}, errors.ErrUnsupported
}

func (recordedDisks) RemoveStandby(context.Context, swarm.NodeID, []swarm.VolumeID) error {
	return errors.ErrUnsupported
}

func (recordedDisks) RetireStandby(context.Context, swarm.NodeID, []swarm.VolumeID) error {
	return errors.ErrUnsupported
}
