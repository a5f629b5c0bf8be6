package dispatcher

import (
	"cmp"
	"reflect"
	"slices"

	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// nodeList lists the address at which each node receives container traffic. The list is immutable;
// a change creates a new nodeList.
type nodeList struct {
	list  []swarm.AssignedNode
	since map[*nodeList]*nodeChange // cached diffs from older lists; set only on the newest
}

// nodeChange is the diff between two lists. Thousands of sessions may share one.
type nodeChange struct{ old, new []swarm.AssignedNode }

// replace returns the successor of r and releases r's cached diffs.
func (r *nodeList) replace(list []swarm.AssignedNode) *nodeList {
	r.since = nil
	return &nodeList{list: list, since: make(map[*nodeList]*nodeChange)}
}

// changeFrom returns the diff from an older list. The caller must hold the dispatcher's mu.
func (r *nodeList) changeFrom(old *nodeList) nodeChange {
	if r.since[old] == nil {
		changes, _ := wire.Diff(swarm.Assignment{Nodes: old.list}, swarm.Assignment{Nodes: r.list})
		s := &nodeChange{new: changes.Nodes}
		for _, node := range changes.Nodes {
			if at, listed := old.find(node.ID); listed {
				s.old = append(s.old, old.list[at])
			}
		}
		for _, id := range changes.GoneNodes {
			at, _ := old.find(id)
			s.old = append(s.old, old.list[at])
		}
		slices.SortFunc(s.old, func(a, b swarm.AssignedNode) int { return cmp.Compare(a.ID, b.ID) })
		r.since[old] = s
	}
	return *r.since[old]
}

func (r *nodeList) find(id swarm.NodeID) (at int, listed bool) {
	return slices.BinarySearchFunc(r.list, id, func(n swarm.AssignedNode, id swarm.NodeID) int { return cmp.Compare(n.ID, id) })
}

// differs reports whether the node's entry is out of date with respect to view.
func (r *nodeList) differs(view *store.View, id swarm.NodeID) bool {
	at, listed := r.find(id)
	node, _ := view.Node(id)
	if !listed || node.Description.DataPath == "" {
		return listed != (node.Description.DataPath != "")
	}
	cluster, _ := view.Cluster()
	return !reflect.DeepEqual(r.list[at], assignedNode(cluster, node))
}

// downLevel is the first data level at which agents are told which nodes are down. It also added
// the IPv6 ingress addresses of published ports.
const downLevel = 6

// routesLevel is the first data level at which nodes serve HTTP routes.
const routesLevel = 10

// idleLevel is the first data level at which nodes report requests for previews.
const idleLevel = 12

// givesPortsLevel is the first data level at which nodes can hand published ports back to Docker
// while the stack is running. Older nodes keep the ports until the stack stops.
const givesPortsLevel = 14

// compatibleNodes returns the node list without the fields that the session's agent does not
// support. An older agent would drop those fields and then compute a different hash than the
// manager.
func (s *session) compatibleNodes(nodes []swarm.AssignedNode) []swarm.AssignedNode {
	if s.level >= swarm.ProbeLevel {
		return nodes
	}
	var compatible []swarm.AssignedNode
	for _, node := range nodes {
		if s.level < downLevel && !s.keyed {
			node = swarm.AssignedNode{ID: node.ID, DataPath: node.DataPath}
		}
		node.Down, node.Probe = node.Down && s.level >= downLevel, 0
		compatible = append(compatible, node)
	}
	return compatible
}

// partOf returns the part of a stack that is assigned to the session's node. It omits the fields
// that the node's agent does not support.
func (s *session) partOf(b *stackIndex, stack swarm.StackName) swarm.Assignment {
	part := b.parts[stack].part(s.node, b.isOn(s.node))
	if s.level < swarm.ChangeLevel {
		part = withoutStartups(part)
	}
	if s.level < previewenv.Level || !s.routes {
		part = withoutPreviews(part)
	}
	if s.level < swarm.ConditionsLevel {
		part = withoutLogOwners(part)
	}
	if s.level < swarm.ReplicaLevel {
		part = withoutNamedTasks(part)
	}
	if s.level < swarm.ComposeLevel {
		part = withoutComposeFields(part)
	}
	if s.level < swarm.IngressLevel {
		part = withoutRouteOptions(part)
	}
	if s.level < swarm.OwnershipLevel {
		part = withoutDataPaths(part)
	}
	if s.level < swarm.DefaultsLevel {
		part = withoutDefaultsFields(part)
	}
	if s.level < 15 {
		part = withoutLevel15(part)
	}
	if s.level < swarm.IngressLevel || !s.routes {
		part = withoutSplits(part)
	}
	if s.level < givesPortsLevel {
		part = withoutGivesPorts(part)
	}
	if s.level >= idleLevel && s.routes {
		return part
	}
	part.Services = slices.Clone(part.Services)
	for i := range part.Services {
		part.Services[i].Idling = 0
		if s.level >= routesLevel && s.routes {
			continue
		}
		part.Services[i].Routes, part.Services[i].Strict = nil, nil
		if s.level >= routesLevel {
			continue
		}
		for _, all := range []*[]swarm.Backend{&part.Services[i].Backends, &part.Services[i].Others} {
			*all = slices.Clone(*all) // shared with other sessions
			for j := range *all {
				(*all)[j].Ports = nil
				if s.level < downLevel {
					(*all)[j].Entrance6 = ""
				}
			}
		}
	}
	return part
}

// withoutDefaultsFields returns an assignment without the fields that swarm.DefaultsLevel added.
func withoutDefaultsFields(part swarm.Assignment) swarm.Assignment {
	part.Tasks = slices.Clone(part.Tasks) // shared with other sessions
	for i := range part.Tasks {
		task := &part.Tasks[i]
		task.Startup.Required, task.Database, task.Implicit = nil, swarm.DatabaseImage{}, nil
		task.Startup.OptionalPorts, task.Startup.AwaitsPorts = false, false
		task.Startup.ClosedBefore, task.Startup.Ports, task.Startup.RoutePorts = "", nil, nil
	}
	part.Networks, part.Services = slices.Clone(part.Networks), slices.Clone(part.Services)
	for i := range part.Networks {
		network := &part.Networks[i]
		network.Internal, network.Offline = network.Internal || network.Offline, false
	}
	for i, service := range part.Services {
		if service.Preview != nil {
			part.Services[i].Preview = new(*service.Preview)
			part.Services[i].Preview.Access.Users = nil
		}
	}
	return part
}

// withoutLogOwners returns part with all LogOwner fields cleared.
func withoutLogOwners(part swarm.Assignment) swarm.Assignment {
	part.Tasks = slices.Clone(part.Tasks) // shared with other sessions
	for i := range part.Tasks {
		part.Tasks[i].LogOwner = swarm.LogOwner{}
	}
	return part
}

// withoutGivesPorts returns part with all GivesPorts fields cleared.
func withoutGivesPorts(part swarm.Assignment) swarm.Assignment {
	part.Tasks, part.Services = slices.Clone(part.Tasks), slices.Clone(part.Services) // shared with other sessions
	for i := range part.Tasks {
		part.Tasks[i].GivesPorts = false
	}
	for i := range part.Services {
		part.Services[i].GivesPorts = false
	}
	return part
}

// withoutComposeFields returns an assignment without the fields that swarm.ComposeLevel added.
func withoutComposeFields(part swarm.Assignment) swarm.Assignment {
	part.Tasks, part.Networks = slices.Clone(part.Tasks), slices.Clone(part.Networks) // shared with other sessions
	for i := range part.Networks {
		part.Networks[i].KnownAs = ""
	}
	for i := range part.Tasks {
		part.Tasks[i].Lineage, part.Tasks[i].ExclusiveLineage = "", false
	}
	return part
}

// withoutDataPaths returns an assignment without the fields of tasks that swarm.OwnershipLevel added.
func withoutDataPaths(part swarm.Assignment) swarm.Assignment {
	part.Tasks = slices.Clone(part.Tasks) // shared with other sessions
	for i := range part.Tasks {
		part.Tasks[i].DataPaths, part.Tasks[i].NeedsFiles = nil, false
	}
	return part
}

// withoutLevel15 returns an assignment without the fields that data level 15 added.
func withoutLevel15(part swarm.Assignment) swarm.Assignment {
	part.Tasks = slices.Clone(part.Tasks) // shared with other sessions
	for i := range part.Tasks {
		part.Tasks[i].Exclusive = false
		part.Tasks[i].Depth, part.Tasks[i].DependsOn = 0, nil
	}
	part.Services = slices.Clone(part.Services)
	for i := range part.Services {
		part.Services[i].Starting = nil
		part.Services[i].Routes = swarm.WithoutGuardHost(part.Services[i].Routes)
	}
	return part
}
