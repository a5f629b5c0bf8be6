package election

import (
	"cmp"
	"reflect"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// downGrace is how long a node that is down stays eligible. Its daemon may only be restarting, but
// its routes grow stale.
const downGrace = 30 * time.Second

// NextConfig returns the configuration that follows cluster.FloatingIP. A new member first runs without
// a vote, and the voters then change by joint consensus (section 6 of the Raft paper).
func NextConfig(cluster swarm.Cluster, nodes []swarm.Node, now time.Time) swarm.FloatingIP {
	old, settings := cluster.FloatingIP, cluster.Settings.FloatingIP
	next := old
	if settings.Address != old.Address {
		next = swarm.FloatingIP{Address: settings.Address, Version: old.Version}
	}
	if ranked := rank(next, cluster.Settings, nodes, now); settings.Address != "" && canBegin(next, ranked, nodes) {
		next.Voters, next.Outgoing = nextVoters(next, ranked)
		next.NoQuorum, next.Members = settings.NoQuorum, nil
		for i, p := range ranked {
			if i < swarm.MaxFloatingIPVoters || slices.Contains(next.Voters, p.Node) || slices.Contains(next.Outgoing, p.Node) {
				next.Members = append(next.Members, p.FloatingIPMember)
			}
		}
		slices.SortFunc(next.Members, func(a, b swarm.FloatingIPMember) int { return cmp.Compare(a.Node, b.Node) })
	}
	if !reflect.DeepEqual(old, next) {
		next.Version++
	}
	if !slices.Equal(old.Voters, next.Voters) || !slices.Equal(old.Outgoing, next.Outgoing) {
		next.Epoch = next.Version
	}
	return next
}

// canBegin delays the first voters until the ready nodes have reported their keys, which saves a change
// of voters right afterwards.
func canBegin(config swarm.FloatingIP, ranked []participant, nodes []swarm.Node) bool {
	return len(config.Voters) > 0 || len(ranked) >= swarm.MaxFloatingIPVoters || !slices.ContainsFunc(nodes, func(n swarm.Node) bool {
		r := n.Description.FloatingIP
		return n.State == swarm.NodeReady && n.Description.Level >= swarm.IngressLevel && (r == nil || r.Address != config.Address)
	})
}

// participant is a node that could be a member.
type participant struct {
	swarm.FloatingIPMember
	report   swarm.FloatingIPReport
	ready    bool
	priority int
}

// rank returns the nodes that have a key, with the most useful members first.
func rank(config swarm.FloatingIP, settings swarm.ClusterSettings, nodes []swarm.Node, now time.Time) (all []participant) {
	selector := swarm.ClusterSettings{HTTPNodes: settings.FloatingIP.Nodes}
	for _, node := range nodes {
		known, member := config.Member(node.ID)
		p := participant{ready: node.State == swarm.NodeReady}
		if r := node.Description.FloatingIP; r != nil && r.Address == config.Address {
			p.report = *r
		}
		up := node.State != swarm.NodeDown || now.Sub(node.Since) < downGrace
		p.FloatingIPMember = swarm.FloatingIPMember{
			Node: node.ID, Address: cmp.Or(node.Description.DataPath, known.Address), Key: cmp.Or(p.report.Key, known.Key),
			Eligible: up && node.Availability != swarm.NodeDrained && settings.AnswersHostNames(node) && selector.AnswersHostNames(node),
		}
		serving := p.report.Role == swarm.FloatingIPHolder || p.report.Role == swarm.FloatingIPDraining
		for _, preferred := range []bool{up, serving, p.Eligible, slices.Contains(config.Voters, node.ID), member} {
			if p.priority *= 2; preferred {
				p.priority++
			}
		}
		if p.Key != "" && (up || member) {
			all = append(all, p)
		}
	}
	slices.SortFunc(all, func(a, b participant) int { return cmp.Or(b.priority-a.priority, cmp.Compare(a.Node, b.Node)) })
	return all
}

func nextVoters(config swarm.FloatingIP, ranked []participant) (voters, outgoing []swarm.NodeID) {
	if len(config.Outgoing) > 0 {
		acknowledged := len(config.Outgoing) // a node that was removed from the cluster counts as switched off
		for _, p := range ranked {
			if slices.Contains(config.Outgoing, p.Node) && p.report.Epoch != config.Epoch {
				acknowledged--
			}
		}
		if acknowledged >= majority(len(config.Outgoing)) {
			return config.Voters, nil
		}
		return config.Voters, config.Outgoing
	}
	readyVoter := func(id swarm.NodeID) bool {
		return slices.Contains(config.Voters, id) && slices.ContainsFunc(ranked, func(p participant) bool { return p.Node == id && p.ready })
	}
	for _, p := range ranked {
		connected := p.ready && p.report.Epoch == config.Epoch && !slices.ContainsFunc(p.report.Unreachable, readyVoter)
		if len(voters) < swarm.MaxFloatingIPVoters && (len(config.Voters) == 0 || connected || slices.Contains(config.Voters, p.Node)) {
			voters = append(voters, p.Node)
		}
	}
	if slices.Sort(voters); len(voters) == 0 || slices.Equal(voters, config.Voters) {
		return config.Voters, nil
	}
	return voters, config.Voters
}
