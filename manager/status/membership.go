package status

import (
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// Membership is the cluster membership state of a host.
type Membership string

// Membership states.
const (
	InNone    Membership = "none"    // can create, join or restore a cluster
	IsLocked  Membership = "locked"  // a manager waiting for its unlock key
	IsJoining Membership = "joining" // has its certificate and is waiting for the managers or their state
	IsRemoved Membership = "removed" // removed from the cluster; its containers are stopped, but it has not left yet
	IsWorker  Membership = "worker"
	IsManager Membership = "manager"
)

// Standing is a daemon's view of its own cluster membership.
type Standing struct {
	Membership Membership
	Cluster    string       // empty for InNone
	Node       swarm.NodeID // empty for InNone
	Managers   []string     // known manager addresses, as host:port
	Why        string       // what the node is waiting for; set only for IsJoining
	Failed     bool         // its manager failed to start, and Why has the error
}

// Place is the API view of a host's cluster membership.
type Place struct {
	Membership string   `json:"membership" enum:"none,locked,joining,removed,worker,manager"`
	Cluster    string   `json:"cluster,omitempty"`
	Node       string   `json:"node,omitempty"`
	Managers   []string `json:"managers,omitempty" doc:"host:port"`
	Why        string   `json:"why,omitempty" doc:"what the node is waiting for"`
	Failed     bool     `json:"failed,omitempty" doc:"its manager failed to start"`
	Text       string   `json:"text" doc:"human-readable description with a suggested action"`
}

// Place returns the API view of s.
func (s Standing) Place() Place {
	text, remedy := s.Explain()
	if remedy != "" {
		text += " → " + remedy
	}
	return Place{
		Membership: string(s.Membership), Cluster: s.Cluster, Node: string(s.Node), Managers: s.Managers, Why: s.Why, Failed: s.Failed, Text: text,
	}
}

// Explain returns a description of the membership state and a suggested action, if there is one.
func (s Standing) Explain() (text, remedy string) {
	switch s.Membership {
	case InNone:
		return "this host is not part of a cluster", "run `gitswarm up` in a Compose project, `gitswarm init` to create a cluster or `gitswarm join --token TOKEN HOST` to join one"
	case IsLocked:
		return "this manager is locked", "run `gitswarm cluster unlock` with the key from `gitswarm cluster unlock-key` on another manager"
	case IsJoining:
		// Do not suggest leaving: this may be the only manager, and the cause as simple as a full disk.
		return "this node is part of a cluster but is not ready: " + s.Why, "run `gitswarm doctor` to check this node, and read its log with `journalctl -u gitswarm`"
	case IsRemoved:
		return "this node was removed from its cluster: its containers were stopped and its volumes were kept",
			"use one of the cluster's managers; to reuse this host, run `gitswarm leave` on it, then `gitswarm join`"
	case IsWorker:
		remedy := "run the command on a manager"
		if len(s.Managers) > 0 {
			remedy += ": " + strings.Join(s.Managers, ", ")
		}
		return "this node is a worker", remedy
	}
	return "this node is a manager", ""
}
