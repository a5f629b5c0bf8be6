package status

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Node is a machine as users see it.
type Node struct {
	ID           string            `json:"id"`
	Hostname     string            `json:"hostname"`
	Role         string            `json:"role"`
	State        string            `json:"state"`
	Availability string            `json:"availability"`
	Since        time.Time         `json:"since"`
	Joined       time.Time         `json:"joined"`
	OS           string            `json:"os"`
	Arch         string            `json:"arch"`
	NanoCPUs     int64             `json:"nanoCPUs"`
	Memory       int64             `json:"memory" doc:"bytes"`
	Build        string            `json:"build,omitempty"`
	Address      string            `json:"address,omitempty"`
	Labels       map[string]string `json:"labels,omitempty"`
	EngineLabels map[string]string `json:"engineLabels,omitempty" doc:"labels set in the node's daemon configuration"`
	Generic      []string          `json:"generic,omitempty" doc:"generic resources, such as gpu=2"`
	DataPath     string            `json:"dataPath,omitempty" doc:"address used for container traffic"`
	NoHosts      []string          `json:"noHosts,omitempty" doc:"ports on which the node cannot serve HTTP routes, and what uses them"`
	Paths        []string          `json:"paths,omitempty" doc:"paths to other nodes on which container traffic does not flow as configured"`
	Leader       bool              `json:"leader,omitempty" doc:"the node is the leader of the managers"`
	Tasks        int               `json:"tasks" doc:"number of tasks running on the node"`
	MustStop     []string          `json:"mustStop,omitempty" doc:"replicas that no other node can run, which a drain would stop unless they are in keepRunning; only when a single node is requested"`
	KeepRunning  []string          `json:"keepRunning,omitempty" doc:"entries of mustStop whose replicas keep running on the drained node until another one can take them"`
	LeftBehind   []string          `json:"leftBehind,omitempty" doc:"replicas that do not run and would wait for their data on the node, with the host directories; only when a single node is requested"`
	Waits        []string          `json:"waits,omitempty" doc:"tasks that a drain stops only once a job has finished or another member of their quorum group serves, and replicas whose anonymous volumes are being copied; only when a single node is requested"`
	Moves        []string          `json:"moves,omitempty" doc:"volumes that a drain would move, with their destinations; only when a single node is requested"`

	CannotBuild string `json:"cannotBuild,omitempty" doc:"why the node cannot build images"`

	Raft string `json:"raft,omitempty" enum:"voter,nonvoter,unreachable" doc:"present while the node is a member of Raft, which follows its role with a delay"`

	FloatingIP *NodeFloatingIP `json:"floatingIp,omitempty"`
}

// NodesOf shows every node. Leader is the one whose manager leads.
func (s Snapshot) NodesOf(leader swarm.NodeID) []Node {
	running := map[swarm.NodeID]int{}
	for _, tasks := range s.Tasks {
		for _, task := range tasks {
			if task.Status.State.Running() {
				running[task.Node]++
			}
		}
	}
	nodes, paths, floating := []Node{}, NetworkPaths(s.Nodes), s.floatingIPRoles()
	for _, node := range s.Nodes {
		view := nodeOf(node, running[node.ID])
		view.Leader, view.Paths = node.ID == leader, s.pathsOf(node.ID, paths)
		view.Raft = s.raftState(node.ID)
		view.FloatingIP = floating[node.ID]
		nodes = append(nodes, view)
	}
	return nodes
}

func (s Snapshot) raftState(node swarm.NodeID) string {
	switch at := slices.IndexFunc(s.Members, func(m Member) bool { return m.Node == node }); {
	case at < 0:
		return ""
	case !s.Members[at].Reachable:
		return "unreachable"
	case !s.Members[at].Voter:
		return "nonvoter"
	}
	return "voter"
}

func nodeOf(node swarm.Node, tasks int) Node {
	d := node.Description
	return Node{
		ID: string(node.ID), Hostname: d.Hostname, Role: node.Role,
		State: string(node.State), Availability: string(node.Availability), Since: node.Since, Joined: node.Joined,
		OS: d.OS, Arch: d.Arch, NanoCPUs: d.Resources.NanoCPUs, Memory: d.Resources.Memory,
		Build: d.Build, Address: d.Address, Labels: node.Labels, Tasks: tasks, CannotBuild: d.Builder.Reason,
		EngineLabels: d.Labels, DataPath: d.DataPath, Generic: genericOf(d.Resources.Generic), NoHosts: ingressPortConflicts(node, func(s swarm.ServiceID) string { return string(s) }),
	}
}

func genericOf(resources []swarm.GenericResource) []string {
	var texts []string
	for _, r := range resources {
		count := strconv.FormatInt(r.Count, 10)
		if len(r.Names) > 0 {
			count = strings.Join(r.Names, ",")
		}
		texts = append(texts, r.Kind+"="+count)
	}
	return texts
}
