package outage

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/quorum"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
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
	g := AffectedGroup{Name: group.Name, Declared: declared, Members: len(group.Members), Majority: group.Majority()}
	for _, r := range replicas {
		if !slices.Contains(group.Members, r.Replica) {
			continue
		}
		g.Stack, g.Services = r.Service.Stack(), slices.Compact(append(g.Services, r.Service))
		if slices.ContainsFunc(r.tasks, func(t swarm.Task) bool { return quorum.Serves(t, c.wasUp) }) {
			g.add(r)
		}
	}
	if g.During == g.Before {
		return
	}
	g.judge(g.Majority)
	switch g.Summary = "keeps its quorum"; g.Outcome {
	case Down:
		g.Summary = "loses its quorum"
	case Interrupted:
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
	return slices.ContainsFunc(c.report.Groups, func(g AffectedGroup) bool {
		return g.Declared && g.During >= g.Majority && slices.Contains(g.Services, service)
	})
}
