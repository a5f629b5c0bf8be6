// Package outage describes what the failure of some nodes does to a cluster: it compares the state
// before with the state after. It schedules nothing. The manager produces the second state by running
// its reconcile loop on a fork of the first.
package outage

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/control/outageplan"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// ManagersOf returns the quorum of the voters, given the states of the nodes.
func ManagersOf(voters []swarm.NodeID, nodes []swarm.Node) outageplan.ManagerQuorum {
	m, up := outageplan.ManagerQuorum{Voters: len(voters)}, upIn(nodes)
	for _, id := range voters {
		m.Left += count(up(id))
	}
	m.QuorumLost = m.Left <= m.Voters/2
	m.Summary = strings.TrimSuffix(m.WithoutCounts().Summary, ".") + fmt.Sprintf(" (%d of %d left).", m.Left, m.Voters)
	return m
}

// comparison is a cluster before an outage, and after it has reacted.
type comparison struct {
	before, after status.Snapshot
	wasUp, isUp   func(swarm.NodeID) bool
	request       outageplan.Request
	report        outageplan.Prediction
}

// Compare returns the difference between two states. Both need the tasks of every stack that differs.
func Compare(request outageplan.Request, managers outageplan.ManagerQuorum, before, after status.Snapshot) outageplan.Prediction {
	c := &comparison{before: before, after: after, wasUp: upIn(before.Nodes), isUp: upIn(after.Nodes), request: request}
	c.report = outageplan.Prediction{Managers: managers, Services: []outageplan.AffectedService{}, Groups: []outageplan.AffectedGroup{}, Data: []outageplan.AffectedData{}}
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
	slices.SortStableFunc(r.Services, func(a, b outageplan.AffectedService) int {
		return severity(b.Availability) - severity(a.Availability)
	})
	r.Survives = !managers.QuorumLost &&
		!slices.ContainsFunc(r.Services, func(s outageplan.AffectedService) bool { return s.Outcome == outageplan.Down && !s.Preview }) &&
		!slices.ContainsFunc(r.Groups, func(g outageplan.AffectedGroup) bool { return g.During < g.Majority }) &&
		!slices.ContainsFunc(r.Data, func(d outageplan.AffectedData) bool { return !automatic(d.Recovery) })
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

// judge sets the outcome of something that needs a number of replicas to work.
func judge(a *outageplan.Availability, needed int) {
	switch {
	case a.After < needed:
		a.Outcome = outageplan.Down
	case a.During < needed:
		a.Outcome = outageplan.Interrupted
	case a.After < a.Before:
		a.Outcome = outageplan.Degraded
	default:
		a.Outcome = outageplan.Recovers
	}
}

func severity(a outageplan.Availability) int {
	return slices.Index([]outageplan.Outcome{
		outageplan.Recovers, outageplan.Degraded, outageplan.Interrupted, outageplan.Down,
	}, a.Outcome)
}
