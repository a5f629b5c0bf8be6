package node

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/removal"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// evacuate moves all tasks, volumes and backups from a node to the others, or fails. If replacing is set, the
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
		if _, err := m.moveVolumes(ctx, node, others[:1], true); err != nil { // the drain finds a place for the rest
			return err
		}
	}
	if err := m.drain(ctx, node); err != nil {
		return err
	}
	left, err := m.moveVolumes(ctx, node, byLikeness(others, node, replacing), false) // a drain leaves the volumes that no service uses
	if err != nil {
		return err
	}
	if len(left) > 0 {
		err = fmt.Errorf("%s was not removed, because it still has these volumes:%s\n"+
			"Move or delete them and run the command again, or give them up with `gitswarm node rm --force --yes %[1]s`",
			node.Hostname, indented(left))
		if isDrained(node) {
			return fmt.Errorf("%w\nTo keep the node, run `gitswarm node activate %s`", err, node.Hostname)
		}
		m.Logf(node, "ending the drain") // it keeps the replicas of those volumes stopped
		return errors.Join(err, m.Update(ctx, node, "availability", map[string]any{"availability": node.Availability}))
	}
	if err := m.awaitHealthy(ctx, healthy); err != nil {
		return err
	}
	return m.moveBackups(ctx, node)
}

// byLikeness orders nodes by how many of a node's labels they share, and by whether they have its role. A volume
// of a removed stack has no constraints to go by, but they held on this node, and will apply again after a revert.
// If keepFirst is set, the first node stays in front.
func byLikeness(others []status.Node, node status.Node, keepFirst bool) []status.Node {
	likeness := func(other status.Node) (n int) {
		for name, value := range node.Labels {
			if other.Labels[name] == value {
				n++
			}
		}
		if other.Role == node.Role {
			n++
		}
		return n
	}
	sorted := slices.Clone(others)
	rest := sorted
	if keepFirst {
		rest = sorted[1:]
	}
	slices.SortStableFunc(rest, func(a, b status.Node) int { return likeness(b) - likeness(a) })
	return sorted
}

// drain drains a node, reports what becomes of each volume, and waits for the tasks to leave.
func (m *maintenance) drain(ctx context.Context, node status.Node) error {
	var done control.Done
	err := cli.RetryDuringOutage(ctx, func() error {
		return m.Client.Post(ctx, "/v1/nodes/"+node.ID+"/availability", map[string]any{"availability": swarm.NodeDrained}, &done)
	})
	if err != nil {
		return err
	}
	fmt.Fprintln(m.App.Stderr, done.Text)
	return m.awaitDrained(ctx, node, node.MustStop)
}

// volumesOn returns the volumes whose current data is on a node's disk.
func (m *maintenance) volumesOn(ctx context.Context, node status.Node) (volumes []status.Volume, err error) {
	err = m.Client.Get(ctx, "/v1/volumes", nil, &volumes)
	return slices.DeleteFunc(slices.Clone(volumes), func(v status.Volume) bool {
		outdated := v.Unrecorded && slices.ContainsFunc(volumes, func(other status.Volume) bool {
			return other.UID == v.UID && other.Generation > v.Generation // the host was removed and added again
		})
		moved := v.Move != nil && v.Move.Ended != nil && v.Move.Problem == ""
		gone := v.Dropped != nil || moved || outdated
		movable := v.Mounts == "" && v.HostPath == ""
		return v.Node != node.ID || gone || !movable
	}), err
}

// moveVolumes moves each volume of a node to the first destination that accepts it, one at a time. It
// returns those that stay, each with the reason. The volumes of services move only if all is set: a
// move checks the placement of running replicas alone, and could strand stopped ones.
func (m *maintenance) moveVolumes(ctx context.Context, node status.Node, destinations []status.Node, all bool) (left []string, err error) {
	tried := make(map[string]error)
	for {
		volumes, err := m.awaitMoves(ctx, node)
		if err != nil {
			return nil, err
		}
		next := slices.IndexFunc(volumes, func(v status.Volume) bool {
			_, done := tried[v.ID]
			return !done && !v.Unrecorded && (all || len(v.Services) == 0)
		})
		if next >= 0 {
			tried[volumes[next].ID] = m.startMove(ctx, node, volumes[next].ID, destinations)
			continue
		}
		for _, v := range volumes {
			reason := "see `gitswarm volume ls`"
			if err := tried[v.ID]; err != nil {
				reason = err.Error()
			} else if v.Move != nil {
				reason = "did not move to " + v.Move.Hostname + ": " + v.Move.Problem
			}
			left = append(left, v.ID+": "+reason)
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

// backupsOn returns the backups, finished or not, whose only copy is on a node, sorted by volume.
func (m *maintenance) backupsOn(ctx context.Context, node status.Node) (backups []status.Backup, err error) {
	err = m.Client.Get(ctx, "/v1/volumes/backups", nil, &backups)
	return slices.DeleteFunc(backups, func(b status.Backup) bool {
		uploaded := b.Offsite != nil && b.Offsite.Uploaded != nil
		return b.Node != node.ID || b.Problem != "" || uploaded
	}), err
}

// moveBackups has the leader move the backups off a drained node, and waits for that.
func (m *maintenance) moveBackups(ctx context.Context, node status.Node) error {
	backups, err := m.backupsOn(ctx, node)
	if err != nil || len(backups) == 0 {
		return err
	}
	m.Logf(node, "moving %s", cli.Plural(len(backups), "backup"))
	if err := m.Update(ctx, node, "labels", map[string]any{"set": map[string]string{removal.Label: "true"}}); err != nil {
		return err
	}
	err = m.Await(ctx, func(ctx context.Context) error {
		backups, err := m.backupsOn(ctx, node)
		if err != nil || len(backups) == 0 {
			return err
		}
		var size int64
		for _, b := range backups {
			size += b.Size
		}
		return fmt.Errorf("%s still has %s, for which other nodes need %s of spare disk space; see `gitswarm backup ls`",
			node.Hostname, cli.Plural(len(backups), "backup"), bytesize.Text(size))
	})
	if err != nil { // the node may stay; a label that remains only makes its next drain move backups
		_ = m.Update(ctx, node, "labels", map[string]any{"remove": []string{removal.Label}})
	}
	return err
}
