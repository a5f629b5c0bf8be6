package outage

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/control/outageplan"
	"github.com/gitswarm/gitswarm/internal/quorum"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

func (c *comparison) addGroups(record swarm.StackRecord, replicas []replica) {
	stack := quorum.Stack{Record: record, Tasks: c.before.Tasks[record.Name]}
	stack.Accepted, _ = c.before.ContentOf(record.Accepted)
	stack.Healthy, _ = c.before.ContentOf(record.Healthy)
	for _, group := range stack.Groups() {
		c.addGroup(group, true, replicas)
	}
	target, _ := c.before.ContentOf(status.Target(record))
	for _, names := range quorum.Candidates(target) {
		group := quorum.Group{Name: strings.Join(names, ",")}
		for _, r := range replicas {
			if slices.Contains(names, r.Service.Name()) && isWanted(r.tasks) {
				group.Members = append(group.Members, r.Replica)
			}
		}
		c.addGroup(group, false, replicas)
	}
}

func (c *comparison) addGroup(group quorum.Group, declared bool, replicas []replica) {
	g := outageplan.AffectedGroup{Name: group.Name, Declared: declared, Members: len(group.Members), Majority: group.Majority()}
	for _, r := range replicas {
		if !slices.Contains(group.Members, r.Replica) {
			continue
		}
		g.Stack, g.Services = r.Service.Stack(), slices.Compact(append(g.Services, r.Service))
		if slices.ContainsFunc(r.tasks, func(t swarm.Task) bool { return quorum.Serves(t, c.wasUp) }) {
			add(&g.Availability, r)
		}
	}
	if g.During == g.Before {
		return
	}
	judge(&g.Availability, g.Majority)
	switch g.Summary = "keeps its quorum"; g.Outcome {
	case outageplan.Down:
		g.Summary = "loses its quorum"
	case outageplan.Interrupted:
		g.Summary = "loses its quorum until members have restarted"
	}
	g.Summary += fmt.Sprintf(": %d of %d members left, %d needed", g.During, g.Members, g.Majority)
	if !declared {
		g.Summary += " (looks like a group, but has no x-gitswarm.quorum)"
	}
	c.report.Groups = append(c.report.Groups, g)
}

// keepsQuorum reports whether a service is in a declared group that keeps its majority throughout.
func (c *comparison) keepsQuorum(service swarm.ServiceID) bool {
	return slices.ContainsFunc(c.report.Groups, func(g outageplan.AffectedGroup) bool {
		return g.Declared && g.During >= g.Majority && slices.Contains(g.Services, service)
	})
}
