package store

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// removedFor is how long it is remembered that a node was removed: longer than
// any certificate of it may last that was issued with the usual expiry.
const removedFor = 2 * 365 * 24 * time.Hour

// putNode writes a node. Its fields have several writers, and none undoes what
// another wrote: a person (the command's By) writes Availability, Role, or
// Labels, see updateNodeSpec; the dispatcher (By is empty) State and Description; whoever
// issues its certificates (By and State are empty) Issuer, Key and Renewals, which
// never go back to an older certificate's. A node that is new
// is written whole, but one that was removed never comes back.
func (ch *change) putNode(node swarm.Node) error {
	if node.ID == "" {
		return errors.New("put node: id is required")
	}
	old, known := get[swarm.Node](ch.txn, tableNodes, string(node.ID))
	next := node
	switch {
	case !known && ch.nodeWasRemoved(node.ID):
		return fmt.Errorf("node %q was removed: %w: it can rejoin as a new node", node.ID, ErrNotFound)
	case !known && ch.by != "":
		return fmt.Errorf("node %q: %w: run `gitswarm node ls` to list nodes", node.ID, ErrNotFound)
	case !known:
		ch.initNode(&next)
	case ch.by != "":
		next = old
		if err := ch.updateNodeSpec(&next, node); err != nil {
			return err
		}
	default:
		next = old
		observe(&next, node)
	}
	if next.State != old.State {
		next.Since = ch.now
	}
	next.KeepsVolumes = next.KeepsVolumes && !next.Takes()
	put(ch.txn, tableNodes, next)
	ch.nodeEvents(old, next)
	if node.Description.Volumes != nil {
		ch.observeVolumes(next)
	}
	if next.Returned && old.AwaitsVolumeReport() && !next.AwaitsVolumeReport() {
		ch.stopUnconfirmed(next)
	}
	if known && next.Description.Level > old.Description.Level {
		ch.markUpgraded(next)
	}
	ch.marks.written(node.ID)
	return nil
}

// markUpgraded wakes the stacks that may have waited for a node's new data level. The last manager's is the cluster's.
func (ch *change) markUpgraded(node swarm.Node) {
	ch.marks.everything = ch.marks.everything || node.Role == swarm.RoleManager
	for _, task := range values(ch.tasks.on(node.ID)) {
		ch.marks.stack(task.Service.Stack())
	}
}

// updateNodeSpec writes what a person wants of a node, and nothing that is not said: two
// people who want different things at the same time both get theirs. Where
// nothing is said, the node is to have no labels. The last manager stays one,
// whatever was agreed meanwhile.
func (ch *change) updateNodeSpec(next *swarm.Node, asked swarm.Node) error {
	if asked.Labels != nil || asked.Availability == "" && asked.Role == "" {
		next.Labels = asked.Labels
	}
	if asked.Role == swarm.RoleWorker && next.Role == swarm.RoleManager && !ch.hasOtherManager(next.ID) {
		return fmt.Errorf("demote node %q: it is the last manager: promote another node first", next.ID)
	}
	if asked.Availability == swarm.NodeDrained {
		next.KeepsVolumes = asked.KeepsVolumes
	}
	next.Availability, next.Role = cmp.Or(asked.Availability, next.Availability), cmp.Or(asked.Role, next.Role)
	return nil
}

// hasOtherManager reports whether there is a manager other than that node.
func (ch *change) hasOtherManager(other swarm.NodeID) bool {
	return slices.ContainsFunc(list[swarm.Node](ch.txn, tableNodes, byID), func(n swarm.Node) bool {
		return n.ID != other && n.Role == swarm.RoleManager
	})
}

// observe writes what is seen of a node, not asked of it.
func observe(next *swarm.Node, seen swarm.Node) {
	if !reflect.ValueOf(seen.Description).IsZero() {
		next.Description = seen.Description
	}
	if seen.Copy.Seen.After(next.Copy.Seen) {
		next.Copy = seen.Copy
	}
	if seen.Claim.Instance != "" {
		next.Claim = seen.Claim
	}
	next.Returned = next.Returned || seen.Returned
	if seen.Former != nil {
		next.Former = seen.Former
	}
	if seen.State != "" {
		next.State = seen.State
	} else if seen.Issuer != "" && (seen.Key == "" || seen.Key == next.Key || next.Key == "" || seen.Renewals > next.Renewals) {
		next.Issuer = seen.Issuer
		if seen.Key != "" { // managers of an older build don't say it
			next.Key, next.Renewals = seen.Key, seen.Renewals
		}
	}
}

func (ch *change) nodeWasRemoved(id swarm.NodeID) bool {
	_, was := get[removed](ch.txn, tableRemoved, string(id))
	return was
}

func (ch *change) initNode(node *swarm.Node) {
	if node.Joined.IsZero() {
		node.Joined = ch.now
	}
	if node.Availability == "" {
		node.Availability = swarm.NodeActive
	}
}

func (ch *change) nodeEvents(old, next swarm.Node) {
	name := nameOf(next)
	if next.State != old.State && next.State != "" {
		ch.event(swarm.Event{Kind: "node", Node: next.ID, Text: "node " + name + " became " + string(next.State)})
	}
	if next.Availability != old.Availability && old.ID != "" {
		ch.event(swarm.Event{Kind: "node", Node: next.ID, Text: "node " + name + " was set to " + string(next.Availability) + ch.byWhom()})
	}
	if next.Role != old.Role && old.ID != "" && next.Role != "" {
		ch.event(swarm.Event{Kind: "node", Node: next.ID, Text: "node " + name + " was made a " + next.Role + ch.byWhom()})
	}
	if c := next.Copy; c.Instance != old.Copy.Instance {
		ch.event(swarm.Event{Kind: "node", Node: next.ID, Text: "host " + c.Hostname + " at " + c.Address + " is a clone of node " + name + " and was rejected"})
	}
	if lacks := next.Description.Lacks; lacks != old.Description.Lacks && lacks != "" {
		ch.event(swarm.Event{Kind: "node", Node: next.ID, Text: "node " + name + " cannot run containers: " + lacks})
	}
	if repair := next.Description.Repair; !repair.At.Equal(old.Description.Repair.At) && repair.Text != "" {
		ch.event(swarm.Event{Kind: "node", Node: next.ID, Text: "network of node " + name + ": " + repair.Text})
	}
}

// removeNode forgets a node for good: its id never comes back, its tasks are
// lost, and volumes that it was still to remove are forgotten with it.
func (ch *change) removeNode(id swarm.NodeID) error {
	node, known := get[swarm.Node](ch.txn, tableNodes, string(id))
	if !known {
		return fmt.Errorf("remove node %q: %w: run `gitswarm node ls` to list nodes", id, ErrNotFound)
	}
	for _, t := range values(ch.tasks.on(id)) {
		if !t.Status.State.Live() {
			continue
		}
		t.Status.State, t.Status.Since, t.Status.Message = swarm.TaskLost, ch.now, ""
		t.Excused = "node removed"
		ch.tasks.put(t)
		ch.marks.stack(t.Service.Stack())
	}
	for _, v := range list[swarm.KeptVolume](ch.txn, tableVolumes, byID) {
		if v.Node == id && !v.Dropped.IsZero() {
			remove(ch.txn, tableVolumes, v)
		}
	}
	for _, r := range list[removed](ch.txn, tableRemoved, byID) {
		if ch.now.Sub(r.At) > removedFor {
			remove(ch.txn, tableRemoved, r)
		}
	}
	ch.dropClaimsOn(id)
	remove(ch.txn, tableNodes, node)
	put(ch.txn, tableRemoved, removed{Node: id, At: ch.now})
	ch.marks.written(id)
	ch.event(swarm.Event{Kind: "node", Node: id, Text: "node " + nameOf(node) + " was removed" + ch.byWhom()})
	return nil
}

// nameOf is what people call a node.
func nameOf(node swarm.Node) string {
	if node.Description.Hostname != "" {
		return node.Description.Hostname
	}
	return string(node.ID)
}
