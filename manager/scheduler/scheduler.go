// Package scheduler decides which node each task gets, and says why one gets
// none. It reads no clock, draws no chance, opens no connection and starts no
// goroutine: equal inputs give equal placements. What it keeps between two
// calls is the caller's Cluster, and placing leaves that as it was.
//
// The reasons for its design are in reconciler/DESIGN.md.
package scheduler

import (
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// Wanted is a task that needs a node.
type Wanted struct {
	Task         swarm.TaskID
	Service      swarm.ServiceID
	Slot         int
	Node         swarm.NodeID // preset for a task that can be on no other node; else empty
	Reservations swarm.Resources
	Constraints  []string
	Spread       []string // placement preferences in their order: "node.labels.zone"
	MaxPerNode   int      // tasks of the service on one node; 0 means unlimited
	HostPorts    []swarm.Port
	TakesPorts   bool               // HostPorts are free though another program listens there
	Platforms    []string           // "linux/amd64"; empty means any
	Volumes      []swarm.KeptVolume // named volumes it mounts: it goes where each of them is
	Dropped      []swarm.KeptVolume // of these, what nodes are about to remove: it waits, or goes elsewhere
	NewVolumes   []swarm.VolumeID   // named volumes it mounts that it may make anew; tasks of other services that mount one follow it
	VolumeNames  []swarm.VolumeName // of the volumes that were renamed, for messages
	Failing      []swarm.NodeID     // where the service keeps failing: they come last
	Home         swarm.NodeID       // where it has folders of the machine: it goes there if it can, else anywhere; empty means nowhere
	Earlier      []swarm.TaskID     // tasks of its replica on Home: it waits for their room rather than go elsewhere

	Group        string // names the tasks whose new volumes must be on one node: that of the first one placed
	FollowsGroup bool   // false if NewVolumes are all of the group's, and keep it with the others already
	Near         string // names the tasks that prefer one node: without a Home, that of the first one placed
	NearOnly     bool   // it waits rather than go elsewhere than the first one of Near
	Blocked      string // why it must wait whatever the nodes are like; empty if it need not

	// Together is the number of the service's replicas if they share NewVolumes. They follow the first one placed.
	Together int

	// Peers are all services of the task's quorum group, its own included. Their tasks count as one
	// service's for spread, and different nodes matter more than the branches of Spread.
	Peers    []swarm.ServiceID
	Replaces *Replacement // nil if there is nothing to take over from
}

// sameAs reports whether two tasks ask for the same, so that one search serves
// both. Home is looked at before that, for each.
func (w *Wanted) sameAs(other *Wanted) bool {
	return w.Service == other.Service && (w.Node == "") == (other.Node == "") && w.MaxPerNode == other.MaxPerNode &&
		w.Reservations.NanoCPUs == other.Reservations.NanoCPUs && w.Reservations.Memory == other.Reservations.Memory &&
		slices.EqualFunc(w.Reservations.Generic, other.Reservations.Generic, func(a, b swarm.GenericResource) bool {
			return a.Kind == b.Kind && a.Count == b.Count && a.Numbered == b.Numbered && slices.Equal(a.Names, b.Names)
		}) &&
		slices.Equal(w.Constraints, other.Constraints) && slices.Equal(w.Spread, other.Spread) &&
		slices.Equal(w.HostPorts, other.HostPorts) && w.TakesPorts == other.TakesPorts && slices.Equal(w.Platforms, other.Platforms) &&
		slices.Equal(w.Volumes, other.Volumes) && slices.Equal(w.Dropped, other.Dropped) && slices.Equal(w.NewVolumes, other.NewVolumes) &&
		slices.Equal(w.Failing, other.Failing) && w.Group == other.Group && w.FollowsGroup == other.FollowsGroup && slices.Equal(w.Peers, other.Peers)
}

// Placement is the scheduler's answer on one task.
type Placement struct {
	Task    swarm.TaskID
	Node    swarm.NodeID            // empty: no node fits
	Generic []swarm.GenericResource // of Node, what the task's reservation got; with names where the node's pieces have them
	Why     string                  // no node fits web.2: not enough memory on 3 nodes, …
	Reason  string                  // Why without the task's name: not enough memory on 3 nodes, …
	Cause   string                  // for a task bound to a node, Reason without the node count: not enough memory
	NoRoom  string                  // with Replacement.FallsBack: why the replaced task had to stop first
}

// Place gives each wanted task, in the order given, a node that fits it, as if
// the tasks that leave had gone. Of these nodes it prefers, in this order: its
// Home; one where the service does not keep failing; one with the best spread, see
// package spread; that of the task it replaces, unless it is the only replica;
// the first branch of Spread; one with the fewest tasks at all; the lowest id. Tasks
// that were placed count for those that follow. The cluster is afterwards what
// it was before.
func (c *Cluster) Place(wanted []Wanted, leaving []swarm.TaskID) []Placement {
	c.settle()
	t := &trial{cluster: c}
	defer t.undo()
	if len(leaving) > 0 {
		t.leave(leaving, wanted)
	}

	placements := make([]Placement, 0, len(wanted))
	var batch *search
	for i := range wanted {
		w := t.withRoomForAll(&wanted[i])
		if w.Replaces != nil || len(t.reserved) > 0 {
			placements, batch = append(placements, t.placeAlone(w)), nil
			continue
		}
		if batch == nil || batch.follows() || w.Together > 1 || !w.sameAs(batch.asked) {
			batch = c.search(w, t)
		}
		placements = append(placements, batch.place(w, t))
	}
	return placements
}

// trial is what a call of Place changed, to be undone.
type trial struct {
	cluster  *Cluster
	taken    []*placed
	changed  []*placed             // released or uncounted; may have duplicates
	reserved map[swarm.TaskID]bool // leaving tasks that keep their capacity for their successors
	volumes  []newVolume
	groups   map[groupSlot]newVolume // the first volume made
	near     map[string]swarm.NodeID // by Wanted.Near
}

// newVolume is a volume that a placed task makes on its node.
type newVolume struct {
	swarm.KeptVolume
	service swarm.ServiceID
	slot    int
}

// groupSlot is one replica number of a Wanted.Group. Slot 0 stands for any.
type groupSlot struct {
	group string
	slot  int
}

// release frees what a task holds, and reports whether it held anything.
func (t *trial) release(id swarm.TaskID) bool {
	task := t.cluster.tasks[id]
	if task == nil || task.released {
		return false
	}
	t.cluster.setReleased(task, true)
	t.changed = append(t.changed, task)
	return true
}

func (t *trial) setCounted(id swarm.TaskID, counted bool) {
	if task := t.cluster.tasks[id]; task != nil {
		t.cluster.setUncounted(task, !counted)
		t.changed = append(t.changed, task)
	}
}

func (t *trial) take(task *placed) {
	t.cluster.take(task)
	t.taken = append(t.taken, task)
}

func (t *trial) undo() {
	for _, task := range t.taken {
		t.cluster.leave(task)
	}
	for _, task := range t.changed {
		t.cluster.setReleased(task, false)
		t.cluster.setUncounted(task, false)
	}
	t.cluster.surplus = nil
}

// made returns the volumes that earlier tasks of other services make, and that
// the wanted task mounts as well. It prefers those of its own replica number.
func (t *trial) made(w *Wanted) []swarm.KeptVolume {
	var made []swarm.KeptVolume
	for _, v := range t.volumes {
		if v.service != w.Service && v.slot == w.Slot && slices.Contains(w.NewVolumes, v.ID) {
			made = append(made, v.KeptVolume)
		}
	}
	own := made
	for _, v := range t.volumes {
		if v.service != w.Service && slices.Contains(w.NewVolumes, v.ID) && !slices.ContainsFunc(own, func(o swarm.KeptVolume) bool { return o.ID == v.ID }) {
			made = append(made, v.KeptVolume)
		}
	}
	made = append(made, t.madeByReplica(w)...)
	first, found := t.groups[groupSlot{w.Group, w.Slot}]
	if !found {
		first, found = t.groups[groupSlot{w.Group, 0}]
	}
	if found && w.FollowsGroup && first.service != w.Service {
		// With an ID of the task's own volumes it would count as one more node that has it.
		made = slices.DeleteFunc(made, func(v swarm.KeptVolume) bool { return v.ID == first.ID })
		made = append(made, first.KeptVolume)
	}
	return made
}

// noteGroups remembers the node of a task for the later ones of its groups.
func (t *trial) noteGroups(w *Wanted, node swarm.NodeID) {
	if w.Group != "" && len(w.NewVolumes) > 0 {
		if t.groups == nil {
			t.groups = make(map[groupSlot]newVolume)
		}
		for _, key := range []groupSlot{{w.Group, w.Slot}, {w.Group, 0}} {
			if _, found := t.groups[key]; !found {
				t.groups[key] = newVolume{swarm.KeptVolume{ID: w.NewVolumes[0], Node: node}, w.Service, w.Slot}
			}
		}
	}
	if w.Near != "" && t.near[w.Near] == "" {
		if t.near == nil {
			t.near = make(map[string]swarm.NodeID)
		}
		t.near[w.Near] = node
	}
}
