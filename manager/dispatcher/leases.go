package dispatcher

import (
	"context"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/internal/leases"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// ErrNodeBack is returned by Fence if the node asks for a lease before its last one has expired.
var ErrNodeBack = leases.ErrNodeBack

// RenewLeases serves an agent's lease request, through the leader.
func (d *Dispatcher) RenewLeases(ctx context.Context, request wire.LeaseRequest) (wire.LeaseResponse, error) {
	node, live := d.nodeOf(request.Session)
	if !live {
		return wire.LeaseResponse{}, wire.ErrSessionOver
	}
	if err := d.authorize(ctx, node); err != nil {
		return wire.LeaseResponse{}, err
	}
	request = wire.LeaseRequest{Node: node, Tasks: request.Tasks}
	leader, known := d.config.Store.Leader()
	if d.peers != nil && known && leader.Node != d.config.Local {
		return d.peers.GrantLeases(ctx, leader.Address, request)
	}
	return d.GrantLeases(ctx, request)
}

// GrantLeases grants a lease to those of a node's tasks whose volumes are still on that node. It
// fails unless this manager is the leader.
func (d *Dispatcher) GrantLeases(ctx context.Context, request wire.LeaseRequest) (wire.LeaseResponse, error) {
	if err := d.leases.Grant(ctx, request.Node); err != nil {
		return wire.LeaseResponse{}, err
	}
	var response wire.LeaseResponse
	view := d.config.Store.View()
	for _, task := range view.TasksOn(request.Node) {
		if slices.Contains(request.Tasks, task.ID) && d.mayWrite(ctx, view, task) {
			response.Granted = append(response.Granted, task.ID)
		}
	}
	return response, nil
}

// mayWrite reports whether every volume that a task writes to is the live one, and its writer on
// another node has stopped.
func (d *Dispatcher) mayWrite(ctx context.Context, view *store.View, task swarm.Task) bool {
	if task.Run != nil && task.Run.Restore != "" {
		return true // it writes to a staged copy
	}
	if !task.Status.State.Running() && d.removedNodeMayWrite(view) {
		return false
	}
	names := d.read(ctx, task.Spec).written
	for _, name := range names {
		id := swarm.NewVolumeID(task.ID.VolumeStack(task.Service), name)
		records := view.CopiesOf(id)
		live := slices.IndexFunc(records, func(v swarm.KeptVolume) bool { return v.Node == task.Node && v.Current() })
		if live < 0 || slices.ContainsFunc(records, func(old swarm.KeptVolume) bool { return d.mayBeWritten(old, records[live]) }) {
			return false
		}
	}
	return len(names) > 0 // none if the spec cannot be read
}

// mayBeWritten reports whether a volume that live has replaced can still have a leased writer. A
// restore or a release replaces the volume of a lost node at once; only a failover has waited for
// the lease. The record of a dropped volume stays until its node has given it up.
func (d *Dispatcher) mayBeWritten(old, live swarm.KeptVolume) bool {
	if old.Dropped.IsZero() || old.Moved() || old.Dropped.Equal(live.Failover.At) {
		return false
	}
	return d.leases.MayHold(old.Node, d.raft.Now().Sub(old.Dropped))
}

// removedNodeMayWrite reports whether a removed node can still hold a lease. Its records are deleted
// with it, so it counts as a possible writer of every volume.
func (d *Dispatcher) removedNodeMayWrite(view *store.View) bool {
	for node, removed := range view.RemovedNodes() {
		if d.leases.MayHold(node, d.raft.Now().Sub(removed)) {
			return true
		}
	}
	return false
}

// Fence waits until no container with swarm.TaskSpec.Leased can be running on a node, and then calls
// commit while the node cannot get a new lease. lastWrite is the latest time at which such a container
// can have been running. commit must put term into store.Command.Term.
func (d *Dispatcher) Fence(ctx context.Context, node swarm.NodeID, commit func(lastWrite time.Time, term uint64) error) error {
	return d.leases.Fence(ctx, node, commit)
}
