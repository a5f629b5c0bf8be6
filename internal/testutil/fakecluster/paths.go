package fakecluster

import (
	"time"

	"github.com/gitswarm/gitswarm/internal/pathstats"
	"github.com/gitswarm/gitswarm/swarm"
)

// pathsOf gives each stack's service web a slow path and a failing one, on each ready node.
func pathsOf(node swarm.Node, query pathstats.Query) *pathstats.Report {
	if node.State != swarm.NodeReady {
		return nil
	}
	report := &pathstats.Report{Services: map[swarm.ServiceID][]pathstats.Path{}}
	for _, period := range query.Periods {
		report.Services[swarm.NewServiceID(period.Stack, "web")] = []pathstats.Path{
			{Name: "GET /", Requests: 4000, Errors: 1, Total: 80 * time.Second, Max: 210 * time.Millisecond},
			{Name: "GET /orders/:id", Requests: 300, Total: 540 * time.Second, Max: 6200 * time.Millisecond},
			{Name: "POST /checkout", Requests: 120, Errors: 42, Total: 18 * time.Second, Max: 900 * time.Millisecond},
		}
	}
	return report
}
