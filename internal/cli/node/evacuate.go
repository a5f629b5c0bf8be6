package node

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// evacuate moves all tasks and volumes from a node to the others, or fails. If replacing is set, the
// volumes go to the first of them.
func (m *maintenance) evacuate(ctx context.Context, id string, others []status.Node, replacing bool) error {
	node, err := m.Node(ctx, id)
	if err != nil {
		return err
	}
	if stuck := slices.Concat(node.MustStop, node.LeftBehind); len(stuck) > 0 && !isDrained(node) {
		return fmt.Errorf("%s was not removed, because these replicas cannot move, or would leave data behind:%s\n"+
			"Change their placement or copy their data. To accept the effect, run `gitswarm node drain %[1]s` first", node.Hostname, indented(stuck))
	}
	healthy, err := m.healthyStacks(ctx)
	if err != nil {
		return err
	}
	if replacing {
		if _, err := m.moveVolumes(ctx, node, others[:1]); err != nil { // the drain finds a place for the rest
			return err
		}
	}
	m.Logf(node, "draining")
	if err := m.Update(ctx, node, "availability", map[string]any{"availability": swarm.NodeDrained}); err != nil {
		return err
	}
	if err := m.awaitDrained(ctx, node, node.MustStop); err != nil {
		return err
	}
	left, err := m.moveVolumes(ctx, node, others) // a drain leaves the volumes that no service uses
	if err != nil {
		return err
	}
	if len(left) > 0 {
		return fmt.Errorf("%s is drained but was not removed, because it still has these volumes:%s\n"+
			"Move or delete them and run the command again, or give them up with `gitswarm node rm --force --yes %[1]s`\n"+
			"To keep the node, run `gitswarm node activate %[1]s`", node.Hostname, indented(left))
	}
	return m.awaitHealthy(ctx, healthy)
}

// volumesOn returns the volumes whose current data is on a node's disk.
func (m *maintenance) volumesOn(ctx context.Context, node status.Node) (volumes []status.Volume, err error) {
	err = m.Client.Get(ctx, "/v1/volumes", nil, &volumes)
	return slices.DeleteFunc(slices.Clone(volumes), func(v status.Volume) bool {
		outdated := v.Unrecorded && slices.ContainsFunc(volumes, func(other status.Volume) bool {
			return other.UID == v.UID && other.Generation > v.Generation // the host was removed and added again
		})
		moved := v.Move != nil && v.Move.Ended != nil && v.Move.Problem == ""
		return v.Node != node.ID || v.Dropped != nil || v.Mounts != "" || moved || outdated
	}), err
}

// moveVolumes moves each volume of a node to the first destination that accepts it, one at a time. It
// returns those that stay, each with the reason.
func (m *maintenance) moveVolumes(ctx context.Context, node status.Node, destinations []status.Node) (left []string, err error) {
	tried := make(map[string]error)
	for {
		volumes, err := m.awaitMoves(ctx, node)
		if err != nil {
			return nil, err
		}
		if next := slices.IndexFunc(volumes, func(v status.Volume) bool { return tried[v.ID] == nil }); next >= 0 {
			id := volumes[next].ID
			if tried[id] = m.startMove(ctx, node, id, destinations); tried[id] == nil {
				tried[id] = errors.New("the move failed; see `gitswarm volume ls`") // shown only if it is still there
			}
			continue
		}
		for _, v := range volumes {
			left = append(left, fmt.Sprintf("%s: %v", v.ID, tried[v.ID]))
		}
		return left, nil
	}
}

func (m *maintenance) startMove(ctx context.Context, node status.Node, volume string, destinations []status.Node) error {
	err := errors.New("no other node is active")
	for _, to := range destinations {
		if to.Availability != string(swarm.NodeActive) {
			continue
		}
		if err = m.Client.Post(ctx, "/v1/volumes/move", map[string]any{"volume": volume, "from": node.ID, "to": to.ID}, &control.Done{}); err == nil {
			m.Logf(node, "moving volume %s to %s", volume, to.Hostname)
			break
		}
	}
	return err
}

// awaitMoves waits until no volume is moving off a node, and returns those that are still there.
func (m *maintenance) awaitMoves(ctx context.Context, node status.Node) (volumes []status.Volume, err error) {
	err = m.Await(ctx, func(ctx context.Context) (err error) {
		volumes, err = m.volumesOn(ctx, node)
		for _, v := range volumes {
			if v.Move != nil && v.Move.Ended == nil {
				return fmt.Errorf("volume %s is moving to %s", v.ID, v.Move.Hostname)
			}
		}
		return err
	})
	return volumes, err
}
