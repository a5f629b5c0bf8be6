package standby

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/manager/internal/disruption"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	replaceAfter   = 20 * time.Second // a standby node that is down for less keeps its role
	maxFailures    = 3                // consecutive failed syncs to a node before another is tried
	measureTimeout = 2 * time.Minute
)

// noteFailure counts a failed sync against its destination, unless the source is to blame.
func (m *memory) noteFailure(to swarm.NodeID, err error) {
	m.streak++
	switch failed, classified := errors.AsType[*swarm.SyncError](err); {
	case errors.Is(err, context.Canceled):
	case classified && failed.Failure == swarm.SyncNoSpace && failed.Node == to:
		m.failed[to] += maxFailures
	case !classified || failed.Node == to && failed.Failure != swarm.SyncPauseTooLong:
		m.failed[to]++
	}
}

// choose returns the node to sync a group to. It keeps the present node for as long as that is
// suitable. If it is not, and no other is, the present node is returned with a warning.
func (c *Controller) choose(ctx context.Context, g Group, m *memory) (to swarm.NodeID, warning string, err error) {
	view := c.Store.View()
	if err := checkSource(view, g); err != nil {
		return "", "", err
	}
	standby := g.standby()
	present, known := view.Node(standby.Node)
	if known && present.State != swarm.NodeReady && c.Store.Now().Sub(present.Since) < replaceAfter {
		return "", "", fmt.Errorf("%s is %s", hostname(view, present.ID), present.State)
	}
	for _, id := range []swarm.NodeID{standby.Node, standby.Next} {
		if node, known := view.Node(id); known && m.failed[id] < maxFailures {
			if reason, err := c.unsuitable(ctx, view, g, node); err != nil || reason == "" {
				return id, "", err
			}
		}
	}

	to, err = c.chooseNew(ctx, view, g, m)
	if err == nil || !known || cannotHold(view, g, present) != "" {
		return to, "", err
	}
	if warning, err = c.unsuitable(ctx, view, g, present); warning != "" {
		warning += ", and no other node can hold the copy"
	}
	return present.ID, warning, err
}

// checkSource returns an error if the group's files must not be copied.
func checkSource(view *store.View, g Group) error {
	for _, v := range g.Volumes {
		if v.Fault != "" {
			return fmt.Errorf("volume %s on %s %s, so the copy is left as it is", view.VolumeName(v.ID).Shown(), hostname(view, g.Node), v.Fault.Describe())
		}
	}
	for _, service := range g.Services {
		if service.Mode.PerNode() {
			return fmt.Errorf("service %s is global and needs its own volume on each node", service.ID())
		}
	}
	if node, _ := view.Node(g.Node); node.Description.Level < swarm.RecoveryLevel {
		return fmt.Errorf("%s runs an older build; run `gitswarm cluster upgrade`", hostname(view, g.Node))
	}
	return nil
}

// chooseNew returns the best suitable node with enough disk space. A present node that keeps failing
// is a candidate too, but is not measured, because it has a part of the data already.
func (c *Controller) chooseNew(ctx context.Context, view *store.View, g Group, m *memory) (swarm.NodeID, error) {
	var reasons []string
	size := int64(-1)
	members, err := c.otherMembers(ctx, view, g)
	if err != nil {
		return "", err
	}
	for _, node := range candidates(view, g, m, members) {
		reason, err := c.unsuitable(ctx, view, g, node)
		if err == nil && reason == "" && node.ID != g.standby().Node {
			if size < 0 {
				size, err = c.measure(ctx, g)
			}
			if err == nil {
				reason = c.lacksSpace(ctx, node, g, size)
			}
		}
		if err != nil || reason == "" {
			return node.ID, err
		}
		reasons = append(reasons, reason)
	}
	if len(reasons) == 0 {
		return "", errors.New("the cluster has no other node; add one with `gitswarm node add`")
	}
	return "", errors.New("no other node can hold the copy: " + status.FirstFew(reasons) + adviceOnDuplicates(view, g))
}

// adviceOnDuplicates returns the remedy if other nodes have their own volume of a name in the group,
// which happens when a service that mounts it has replicas there.
func adviceOnDuplicates(view *store.View, g Group) string {
	for _, id := range g.IDs() {
		if kept, _ := placement.VolumesNamed(view, id); len(kept) > 1 {
			return fmt.Sprintf(". Run all services that mount it on %s, then delete the others, which `gitswarm volume inspect %s` lists",
				hostname(view, g.Node), view.VolumeName(id).Shown())
		}
	}
	return ""
}

// otherMembers counts, by node, the other members of the quorum groups that the group's services are in.
func (c *Controller) otherMembers(ctx context.Context, view *store.View, g Group) (map[swarm.NodeID]int, error) {
	members := make(map[swarm.NodeID]int)
	for _, service := range g.Services {
		if service.Quorum == "" {
			continue
		}
		stack, err := disruption.Load(ctx, view, c.Content, service.Stack)
		if err != nil {
			return nil, err
		}
		group, _ := stack.GroupOf(swarm.Replica{Service: service.ID(), Slot: 1})
		for _, task := range stack.Tasks {
			if task.Run == nil && task.Status.State.Live() && slices.Contains(group.Members, task.Replica()) {
				members[task.Node]++
			}
		}
	}
	return members, nil
}

// candidates returns the other nodes, best first: those without repeated failures, with disk space,
// with the fewest other members, and with the fewest copies.
func candidates(view *store.View, g Group, m *memory, members map[swarm.NodeID]int) []swarm.Node {
	copies := make(map[swarm.NodeID]int)
	for _, v := range view.Volumes() {
		if v.Current() && !slices.Contains(g.IDs(), v.ID) {
			copies[v.Standby.Node]++
		}
	}
	nodes := slices.DeleteFunc(view.Nodes(), func(n swarm.Node) bool { return n.ID == g.Node })
	slices.SortStableFunc(nodes, func(a, b swarm.Node) int {
		return cmp.Or(
			cmp.Compare(m.failed[a.ID]/maxFailures, m.failed[b.ID]/maxFailures),
			cmp.Compare(min(len(a.Description.LowSpace), 1), min(len(b.Description.LowSpace), 1)),
			cmp.Compare(members[a.ID], members[b.ID]),
			cmp.Compare(copies[a.ID], copies[b.ID]),
		)
	})
	return nodes
}

// cannotHold explains why a node cannot receive a copy of the group, or returns "".
func cannotHold(view *store.View, g Group, node swarm.Node) string {
	name := hostname(view, node.ID)
	switch {
	case node.State != swarm.NodeReady:
		return name + " is " + string(node.State)
	case node.Description.Level < swarm.RecoveryLevel:
		return name + " runs an older build (run `gitswarm cluster upgrade`)"
	}
	for _, id := range g.IDs() {
		kept, _ := placement.VolumesNamed(view, id)
		for _, v := range kept {
			if v.Node == node.ID || v.Node != g.Node && ownership.NeedsCopyOn(v, node.ID) {
				return name + " has another volume named " + view.VolumeName(id).Shown()
			}
		}
	}
	return ""
}

// unsuitable explains why the group's services could not fail over to a node, or returns "".
func (c *Controller) unsuitable(ctx context.Context, view *store.View, g Group, node swarm.Node) (string, error) {
	if reason := cannotHold(view, g, node); reason != "" {
		return reason, nil
	}
	if node.Availability != swarm.NodeActive {
		return hostname(view, node.ID) + " is " + string(node.Availability), nil
	}
	reason, err := c.Unsuited(ctx, view, g, node.ID)
	if reason != "" {
		reason = hostname(view, node.ID) + " cannot run " + status.HostNames(view.Nodes()).Replace(reason)
	}
	return reason, err
}

// measure returns the size of the group's volumes in bytes.
func (c *Controller) measure(ctx context.Context, g Group) (total int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	for _, id := range g.IDs() {
		size, _, err := c.Agents.MeasureVolume(ctx, g.Node, id)
		if err != nil {
			return 0, err
		}
		total += size
	}
	return total, nil
}

// lacksSpace explains why a node has no room for a copy of the given size, or returns "".
func (c *Controller) lacksSpace(ctx context.Context, node swarm.Node, g Group, size int64) string {
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	_, free, err := c.Agents.MeasureVolume(ctx, node.ID, g.Volumes[0].ID)
	if err != nil {
		return err.Error()
	}
	copies, _ := c.inspect(ctx, node.ID, g.IDs()) // without them, the estimate is only too cautious
	for _, found := range copies {
		if !found.Promoted {
			free += found.Size
		}
	}
	if need := size + size/20; free < need {
		return fmt.Sprintf("%s has less than %s of free disk space", node.Description.Hostname, bytesize.Text(need))
	}
	return ""
}
