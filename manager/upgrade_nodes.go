package manager

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/internal/disruption"
	"github.com/gitswarm/gitswarm/manager/upgrade"
	"github.com/gitswarm/gitswarm/swarm"
)

// Upgrade performs a rolling upgrade of the nodes' daemons to the build on their disks, one node at
// a time. Calling it again after an interruption resumes the upgrade.
func (m *Manager) Upgrade(ctx context.Context, request control.Upgrading, by string, emit func(string) error) error {
	select {
	case m.upgrading <- struct{}{}: // a previous call may not have noticed yet that its client disconnected
		defer func() { <-m.upgrading }()
	case <-ctx.Done():
		return ctx.Err()
	}
	m.log.Info("upgrade requested", "binary", request.Binary, "digest", request.Digest, "by", operator(by))
	return upgrade.Run(ctx, upgrade.Config{
		Upgrading: request, Self: m.config.Node, Agents: m.config.Agents, Emit: emit, Now: m.now,
		Cluster: func() upgrade.Cluster {
			leader, _ := m.store.Leader()
			cluster, _ := m.store.View().Cluster()
			return upgrade.Cluster{Nodes: m.store.View().Nodes(), Members: m.store.Members(), Leader: leader.Node, Autolock: cluster.UnlockKey != nil}
		},
		Budget:   m.checkSpare,
		HandOver: func(ctx context.Context) error { return m.store.HandOver(ctx, "") },
	})
}

// checkSpare returns an error if a quorum group with a member on the node lacks another member.
func (m *Manager) checkSpare(ctx context.Context, node swarm.NodeID) error {
	view := m.store.View()
	err := disruption.Check(ctx, view, m.content, slices.DeleteFunc(view.TasksOn(node), func(t swarm.Task) bool { return !t.Status.State.Live() }))
	if blocked, ok := errors.AsType[*disruption.BlockedError](err); ok {
		member := blocked.Blocker
		return fmt.Errorf("quorum group %s lacks its member %s (see `gitswarm ps %s`)", blocked.Group, swarm.SlotName(member.Service.Name(), member.Slot), member.Service)
	}
	return nil // a stack that cannot be read must not prevent the upgrade that may repair it
}
