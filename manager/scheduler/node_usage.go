package scheduler

import (
	"slices"
	"strconv"

	"github.com/gitswarm/gitswarm/swarm"
)

// nodeUsage is a node and what its tasks use of it.
type nodeUsage struct {
	node  swarm.Node
	known bool // it is a node; else tasks name one that is not, or not yet
	rank  int  // among the nodes by id, once the cluster is settled
	tasks int

	cpus    int64 // held, in billionths of a core
	memory  int64 // held, in bytes
	generic []held
	ports   []heldPort
}

// held is what tasks hold of one kind.
type held struct {
	kind  string
	count int64
	names []string
}

type heldPort struct {
	port    swarm.Port
	task    swarm.TaskID
	service swarm.ServiceID
}

func protocolOf(port swarm.Port) swarm.Protocol {
	if port.Protocol == "" {
		return swarm.TCP
	}
	return port.Protocol
}

// clone returns a copy that can change alone.
func (r *nodeUsage) clone() *nodeUsage {
	c := *r
	c.generic, c.ports = slices.Clone(r.generic), slices.Clone(r.ports)
	for i := range c.generic {
		c.generic[i].names = slices.Clone(c.generic[i].names)
	}
	return &c
}

func (r *nodeUsage) take(task *placed) {
	if task.Claims == nil {
		return
	}
	r.cpus += task.Claims.Resources.NanoCPUs
	r.memory += task.Claims.Resources.Memory
	for _, claim := range task.Claims.Resources.Generic {
		h := r.heldOf(claim.Kind)
		h.count += claim.Count
		h.names = append(h.names, claim.Names...)
	}
	for _, port := range task.Claims.Ports {
		r.ports = append(r.ports, heldPort{port, task.Task, task.Service})
	}
}

func (r *nodeUsage) leave(task *placed) {
	if task.Claims == nil {
		return
	}
	r.cpus -= task.Claims.Resources.NanoCPUs
	r.memory -= task.Claims.Resources.Memory
	for _, claim := range task.Claims.Resources.Generic {
		h := r.heldOf(claim.Kind)
		h.count -= claim.Count
		for _, name := range claim.Names {
			if at := slices.Index(h.names, name); at >= 0 {
				h.names = slices.Delete(h.names, at, at+1)
			}
		}
	}
	r.ports = slices.DeleteFunc(r.ports, func(p heldPort) bool { return p.task == task.Task })
}

func (r *nodeUsage) heldOf(kind string) *held {
	at := slices.IndexFunc(r.generic, func(h held) bool { return h.kind == kind })
	if at < 0 {
		r.generic = append(r.generic, held{kind: kind})
		at = len(r.generic) - 1
	}
	return &r.generic[at]
}

// free returns how many pieces of a kind nobody holds, and the names of those
// that have one, sorted.
func (r *nodeUsage) free(kind string) (count int64, names []string) {
	at := slices.IndexFunc(r.node.Description.Resources.Generic, func(g swarm.GenericResource) bool { return g.Kind == kind })
	if at < 0 {
		return 0, nil
	}
	has, h := r.node.Description.Resources.Generic[at], r.heldOf(kind)
	if len(has.Names) == 0 {
		return max(has.Count-h.count, 0), nil
	}
	for _, name := range has.Names {
		if !slices.Contains(h.names, name) {
			names = append(names, name)
		}
	}
	return max(min(int64(len(has.Names))-h.count, int64(len(names))), 0), names
}

// allocate returns which pieces a reservation gets; the node has enough.
func (r *nodeUsage) allocate(need []swarm.GenericResource) []swarm.GenericResource {
	if len(need) == 0 {
		return nil
	}
	given := make([]swarm.GenericResource, 0, len(need))
	for _, want := range need {
		count, _, names := r.pieces(want)
		got := swarm.GenericResource{Kind: want.Kind, Count: count}
		if len(names) > 0 {
			got.Names = names[:count]
		}
		given = append(given, got)
	}
	return given
}

// pieces returns how many pieces a reservation is on this node, how many that it could get
// are free, and their names if it is told any.
func (r *nodeUsage) pieces(want swarm.GenericResource) (count, free int64, names []string) {
	free, names = r.free(want.Kind)
	var has swarm.GenericResource
	for _, g := range r.node.Description.Resources.Generic {
		if g.Kind == want.Kind {
			has = g
		}
	}
	if want.Numbered && len(has.Names) == 0 {
		for number := range has.Count {
			if name := strconv.FormatInt(number, 10); !slices.Contains(r.heldOf(want.Kind).names, name) {
				names = append(names, name)
			}
		}
	}
	if count = want.Count; count == swarm.AllPieces {
		count = max(has.Count, int64(len(has.Names)), 1)
	}
	if len(want.Names) > 0 {
		names = slices.DeleteFunc(names, func(name string) bool { return !slices.Contains(want.Names, name) })
		free = min(free, int64(len(names)))
	}
	return count, free, names
}

// keepsTasks reports whether what runs on the node may stay there.
func (r *nodeUsage) keepsTasks() bool {
	return r.known && r.node.State != swarm.NodeDown && r.node.Availability != swarm.NodeDrained
}

// busyPort reports whether a program other than gitswarm's holds the port.
func (r *nodeUsage) busyPort(port swarm.Port) bool {
	return slices.ContainsFunc(r.node.Description.BusyPorts, port.Excludes)
}
