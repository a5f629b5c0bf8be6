// Package outage describes what the failure of some nodes does to a cluster: it compares the state
// before with the state after. It schedules nothing. The manager produces the second state by running
// its reconcile loop on a fork of the first.
package outage

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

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

// judge sets the outcome of something that needs a number of replicas to work.
func (a *Availability) judge(needed int) {
	switch {
	case a.After < needed:
		a.Outcome = Down
	case a.During < needed:
		a.Outcome = Interrupted
	case a.After < a.Before:
		a.Outcome = Degraded
	default:
		a.Outcome = Recovers
	}
}

func (a *Availability) severity() int {
	return slices.Index([]Outcome{Recovers, Degraded, Interrupted, Down}, a.Outcome)
}

// ManagersOf returns the quorum of the voters, given the states of the nodes.
func ManagersOf(voters []swarm.NodeID, nodes []swarm.Node) ManagerQuorum {
	m, up := ManagerQuorum{Voters: len(voters)}, upIn(nodes)
	for _, id := range voters {
		m.Left += count(up(id))
	}
	m.QuorumLost = m.Left <= m.Voters/2
	m.Summary = strings.TrimSuffix(m.WithoutCounts().Summary, ".") + fmt.Sprintf(" (%d of %d left).", m.Left, m.Voters)
	return m
}

// WithoutCounts returns only what explains the fate of stacks.
func (m ManagerQuorum) WithoutCounts() ManagerQuorum {
	if m.QuorumLost {
		return ManagerQuorum{QuorumLost: true, Summary: "Nothing is rescheduled, because the managers lose their quorum."}
	}
	return ManagerQuorum{Summary: "The managers keep their quorum."}
}

// comparison is a cluster before an outage, and after it has reacted.
type comparison struct {
	before, after status.Snapshot
	wasUp, isUp   func(swarm.NodeID) bool
	request       Request
	report        Prediction
}

// Compare returns the difference between two states. Both need the tasks of every stack that differs.
func Compare(request Request, managers ManagerQuorum, before, after status.Snapshot) Prediction {
	c := &comparison{before: before, after: after, wasUp: upIn(before.Nodes), isUp: upIn(after.Nodes), request: request}
	c.report = Prediction{Managers: managers, Services: []AffectedService{}, Groups: []AffectedGroup{}, Data: []AffectedData{}}
	for _, id := range request.Nodes {
		c.report.Nodes = append(c.report.Nodes, before.Hostname(id))
	}
	slices.Sort(c.report.Nodes)
	for _, record := range before.Stacks {
		if len(before.Tasks[record.Name]) > 0 && (request.Shows == nil || request.Shows(record)) {
			replicas := c.replicasOf(record)
			c.addServices(record, replicas)
			if record.Preview == nil {
				c.addGroups(record, replicas)
				c.addLocalData(replicas)
			}
		}
	}
	c.addVolumes()
	c.addImages()

	r := c.report
	slices.SortStableFunc(r.Services, func(a, b AffectedService) int { return b.severity() - a.severity() })
	r.Survives = !managers.QuorumLost &&
		!slices.ContainsFunc(r.Services, func(s AffectedService) bool { return s.Outcome == Down && !s.Preview }) &&
		!slices.ContainsFunc(r.Groups, func(g AffectedGroup) bool { return g.During < g.Majority }) &&
		!slices.ContainsFunc(r.Data, func(d AffectedData) bool { return !d.Recovery.automatic() })
	return r
}

func (c *comparison) fails(node swarm.NodeID) bool { return slices.Contains(c.request.Nodes, node) }

func upIn(nodes []swarm.Node) func(swarm.NodeID) bool {
	up := make(map[swarm.NodeID]bool)
	for _, node := range nodes {
		up[node.ID] = node.State != swarm.NodeDown
	}
	return func(id swarm.NodeID) bool { return up[id] }
}

func count(b bool) int {
	if b {
		return 1
	}
	return 0
}
