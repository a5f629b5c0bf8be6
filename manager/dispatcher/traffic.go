package dispatcher

import (
	"context"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/swarm"
)

// trafficTimeout is short, so that one silent node does not delay the others' counts for a whole
// monitor period.
const trafficTimeout = 1500 * time.Millisecond

// Traffic returns the request counts of rollouts from the nodes that serve routes, and the nodes
// that did not respond. Nodes with tasks of the stacks are asked too, to see if they are reachable.
func (s *streams) Traffic(ctx context.Context, stacks []swarm.StackName) (map[swarm.NodeID][]swarm.TrafficReport, map[swarm.NodeID]bool) {
	view, hosts := s.store.View(), map[swarm.NodeID]bool{}
	for _, stack := range stacks {
		for task := range view.EachTask(stack) {
			hosts[task.Node] = hosts[task.Node] || task.Status.State.Live()
		}
	}
	reports, unreachable := map[swarm.NodeID][]swarm.TrafficReport{}, map[swarm.NodeID]bool{}
	include := func(node swarm.Node) bool {
		return node.State != swarm.NodeDown && node.Description.Level >= swarm.IngressLevel && (hosts[node.ID] || servesRoutes(view, node))
	}
	read := func(node swarm.NodeID) ([]swarm.TrafficReport, error) {
		ctx, cancel := context.WithTimeout(ctx, trafficTimeout)
		defer cancel()
		return callNode(ctx, s, node, wire.TrafficRPC, true)
	}
	for _, r := range queryNodes(view.Nodes(), include, read) {
		if r.err != nil {
			unreachable[r.node] = true
		} else {
			reports[r.node] = r.value
		}
	}
	return reports, unreachable
}

// splitTraffic tells the proxies which tasks are new, for each service that the rollout analyzes.
func (s *stackParts) splitTraffic(rollout swarm.Rollout, tasks []swarm.Task, down map[swarm.NodeID]bool, facts func(swarm.Digest) Facts) {
	if rollout.Phase.Ended() {
		return
	}
	for _, a := range rollout.Analyses {
		at := slices.IndexFunc(s.services, func(sv service) bool { return sv.ID.Name() == a.Service && len(sv.Routes) > 0 })
		if at < 0 {
			continue
		}
		sv, backends := &s.services[at], map[swarm.TaskID]bool{}
		for _, b := range sv.Backends {
			backends[b.Task] = true
		}
		sv.Split = &swarm.TrafficSplit{Analysis: a.ID, Weight: a.Weight}
		for _, t := range tasks {
			admitted := slices.Contains(a.Admitted, t.ID) && acceptsConnections(t) && !down[t.Node]
			if t.Spec == a.Spec && (backends[t.ID] || admitted) {
				sv.Split.New = append(sv.Split.New, t.ID)
			}
		}
		slices.Sort(sv.Split.New)
		sv.Split.Checked = len(sv.Split.New) > 0 && facts(a.Spec).Checked
	}
}

// withoutSplits returns an assignment without traffic splits.
func withoutSplits(part swarm.Assignment) swarm.Assignment {
	part.Services = slices.Clone(part.Services) // shared with other sessions
	for i := range part.Services {
		part.Services[i].Split = nil
	}
	return part
}
