// Package outageplan defines the request and the response of `gitswarm plan --without`. The
// prediction itself is made by manager/internal/outage.
package outageplan

import (
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// AffectedData is data that is stored on a node that fails.
type AffectedData struct {
	Kind     string       `json:"kind" enum:"volume,bind-mount,image"`
	Name     string       `json:"name" doc:"name of the volume or image, or REPLICA:PATH"`
	Node     string       `json:"node" doc:"hostname of the node"`
	Recovery Recovery     `json:"recovery" enum:"failover,members,rebuild,per-node,standby,backup,none"`
	Copy     *status.Copy `json:"copy,omitempty" doc:"newest copy that survives; later writes are lost"`
	Summary  string       `json:"summary"`
}

// Recovery is how data comes back if its node does not.
type Recovery string

// The kinds of recovery.
const (
	ByFailover Recovery = "failover" // automatically, from the standby copy
	ByMembers  Recovery = "members"  // a majority of its quorum group survives
	ByRebuild  Recovery = "rebuild"  // an image is built or loaded again
	PerNode    Recovery = "per-node" // it belongs to a global service, so no other node needs it
	ByStandby  Recovery = "standby"  // with `gitswarm volume failover`
	ByBackup   Recovery = "backup"   // with `gitswarm volume restore`
	Lost       Recovery = "none"
)

// AffectedGroup is a quorum group that loses members. It is down while it has no majority.
type AffectedGroup struct {
	Stack    swarm.StackName   `json:"stack"`
	Name     string            `json:"name" doc:"from x-gitswarm.quorum, or else the names of its services"`
	Declared bool              `json:"declared" doc:"false if the services only look like the members of one cluster"`
	Services []swarm.ServiceID `json:"services"`
	Members  int               `json:"members"`
	Majority int               `json:"majority"`
	Availability
	Summary string `json:"summary"`
}

// Request selects the nodes that fail.
type Request struct {
	Nodes []swarm.NodeID
	// Shows limits the report to some stacks. If it is nil, the report covers the whole cluster.
	Shows func(swarm.StackRecord) bool
}

// Prediction is what would happen if some nodes failed now.
type Prediction struct {
	Nodes    []string          `json:"nodes" doc:"hostnames of the nodes that fail"`
	Survives bool              `json:"survives" doc:"no quorum is lost, no service stays down, and no data needs an operator; previews do not count"`
	Managers ManagerQuorum     `json:"managers"`
	Services []AffectedService `json:"services" doc:"services that lose a running replica, worst first"`
	Groups   []AffectedGroup   `json:"groups" doc:"quorum groups that lose a member"`
	Data     []AffectedData    `json:"data" doc:"data on the nodes that fail"`
}

// ManagerQuorum is the state of the Raft quorum.
type ManagerQuorum struct {
	Voters     int    `json:"voters,omitempty" doc:"absent for a token that is limited to some stacks"`
	Left       int    `json:"left,omitempty" doc:"voters that are still up"`
	QuorumLost bool   `json:"quorumLost" doc:"nothing is rescheduled or failed over"`
	Summary    string `json:"summary"`
}

// Outcome is what becomes of a service or a quorum group.
type Outcome string

// The outcomes, worst first.
const (
	Down        Outcome = "down"        // until a node returns or an operator acts
	Interrupted Outcome = "interrupted" // down until its replicas have restarted elsewhere
	Degraded    Outcome = "degraded"    // stays up, and keeps fewer replicas
	Recovers    Outcome = "recovers"    // stays up, and gets all of its replicas back
)

// Availability counts the replicas of a service, or the members of a group, that are available.
type Availability struct {
	Outcome Outcome `json:"outcome" enum:"down,interrupted,degraded,recovers"`
	Before  int     `json:"before" doc:"available now"`
	During  int     `json:"during" doc:"of those, not stopped by the outage"`
	After   int     `json:"after" doc:"of those, available once the cluster has reacted"`
}

// WithoutCounts returns only what explains the fate of stacks.
func (m ManagerQuorum) WithoutCounts() ManagerQuorum {
	if m.QuorumLost {
		return ManagerQuorum{QuorumLost: true, Summary: "Nothing is rescheduled, because the managers lose their quorum."}
	}
	return ManagerQuorum{Summary: "The managers keep their quorum."}
}

// AffectedService is a service that loses running replicas.
type AffectedService struct {
	Service swarm.ServiceID `json:"service"`
	Preview bool            `json:"preview,omitempty" doc:"it belongs to a preview"`
	Availability
	Replicas []AffectedReplica `json:"replicas" doc:"the replicas that stop"`
	Summary  string            `json:"summary"`
}

// AffectedReplica is a replica that stops.
type AffectedReplica struct {
	Slot      int    `json:"slot,omitempty" doc:"absent for a global service"`
	From      string `json:"from" doc:"hostname of its node"`
	To        string `json:"to,omitempty" doc:"hostname of the node on which it restarts; absent if it does not"`
	Reason    string `json:"reason,omitempty" doc:"why it does not restart"`
	Preempted bool   `json:"preempted,omitempty" doc:"its node stays up, but production needs the capacity"`
}
