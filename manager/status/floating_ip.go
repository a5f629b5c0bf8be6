package status

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// FloatingIP is the state of the cluster's floating IP, as the nodes observe it.
type FloatingIP struct {
	Address string   `json:"address"`
	State   Runtime  `json:"state" doc:"healthy, degraded, down, or unknown while the first holder is elected"`
	Holder  string   `json:"holder,omitempty" doc:"hostname of the node that holds the address"`
	Standby []string `json:"standby,omitempty" doc:"nodes that could take it over"`

	Problems []Problem `json:"-"` // worst first; they are among those of the page
}

// NodeFloatingIP is a node's part in the floating IP.
type NodeFloatingIP struct {
	Address string `json:"address"`
	Role    string `json:"role" doc:"holder, standby, draining (serves connections from before a handover) or voter (cannot hold it)"`
	Busy    bool   `json:"busy,omitempty" doc:"it serves traffic that a drain moves to another node"`
	Problem string `json:"problem,omitempty"`
}

// floatingIPReports returns the reports of the members that are not down.
func (s Snapshot) floatingIPReports() map[swarm.NodeID]swarm.FloatingIPReport {
	reports := map[swarm.NodeID]swarm.FloatingIPReport{}
	for _, node := range s.Nodes {
		_, member := s.FloatingIP.Member(node.ID)
		if r := node.Description.FloatingIP; member && r != nil && r.Address == s.FloatingIP.Address && node.State != swarm.NodeDown {
			reports[node.ID] = *r
		}
	}
	return reports
}

// floatingIPHolder believes most members. The holder's own daemon may be down, or its report outdated.
func (s Snapshot) floatingIPHolder(reports map[swarm.NodeID]swarm.FloatingIPReport) (holder swarm.NodeID) {
	named := map[swarm.NodeID]int{}
	for _, m := range s.FloatingIP.Members {
		if r := reports[m.Node]; r.Holder != "" {
			if named[r.Holder]++; named[r.Holder] > named[holder] {
				holder = r.Holder
			}
		}
	}
	return holder
}

// FloatingIPStatus returns nil if the cluster has no floating IP, or the caller may not see it.
func (s Snapshot) FloatingIPStatus() *FloatingIP {
	if s.FloatingIP.Address == "" || s.Restricted {
		return nil
	}
	reports := s.floatingIPReports()
	holder := s.floatingIPHolder(reports)
	f := &FloatingIP{Address: s.FloatingIP.Address, State: RuntimeHealthy}
	settled := false // a node reports an epoch only after it had time for an election
	for _, m := range s.FloatingIP.Members {
		r, up := reports[m.Node]
		name := s.Hostname(m.Node)
		settled = settled || r.Epoch > 0 || r.Role == "" && r.Problem != ""
		blocked := s.blockedMembers(m.Node, reports)
		switch inspect := inspectNode(name); {
		case r.Problem != "" && m.Node == holder:
			f.add(RuntimeDown, fmt.Sprintf("is on %s, which cannot serve it: %s", name, r.Problem), inspect)
		case r.Problem != "" && m.Eligible:
			f.add(RuntimeDegraded, fmt.Sprintf("cannot move to %s: %s", name, r.Problem), inspect)
		case len(blocked) > 0:
			f.add(RuntimeDegraded, fmt.Sprintf("election messages between %s and %s are dropped. Open %d/udp between the nodes",
				name, strings.Join(blocked, ", "), swarm.FloatingIPPort), inspect)
		case up && m.Eligible && m.Node != holder && r.Role != "" && s.isSettledVoter(m.Node):
			f.Standby = append(f.Standby, name)
		}
	}
	slices.Sort(f.Standby)
	switch member, _ := s.FloatingIP.Member(holder); {
	case holder != "":
		if f.Holder = s.Hostname(holder); !member.Eligible && len(f.Standby) == 0 {
			f.add(RuntimeDegraded, "stays on "+f.Holder+", because no other node can take it", listNodes)
		}
	case settled:
		f.add(RuntimeDown, "has no holder: "+s.whyVacant(reports), listNodes)
	default:
		f.State = RuntimeUnknown
	}
	return f
}

// isSettledVoter is false for a new member until the voters no longer depend on the previous set.
func (s Snapshot) isSettledVoter(node swarm.NodeID) bool {
	f := s.FloatingIP
	return slices.Contains(f.Voters, node) && (len(f.Outgoing) == 0 || slices.Contains(f.Outgoing, node))
}

func (f *FloatingIP) add(state Runtime, text string, next Action) {
	p := Problem{Code: codeFloatingIPDegraded, Subject: f.Address, Text: "floating IP " + text, Command: next.command, Action: next}
	if state == RuntimeDown {
		p.Code = codeFloatingIPDown
	}
	if p.complete(); state == RuntimeDown {
		f.State, f.Problems = state, slices.Insert(f.Problems, 0, p)
	} else if f.Problems = append(f.Problems, p); f.State != RuntimeDown {
		f.State = state
	}
}

// blockedMembers names the members that cannot exchange messages with a node although both are up. A pair
// is listed under the node that reaches fewer members.
func (s Snapshot) blockedMembers(node swarm.NodeID, reports map[swarm.NodeID]swarm.FloatingIPReport) (names []string) {
	own := reports[node].Unreachable
	for _, id := range own {
		other := reports[id].Unreachable
		if slices.Contains(other, node) && (len(own) > len(other) || len(own) == len(other) && node < id) {
			names = append(names, s.Hostname(id))
		}
	}
	slices.Sort(names)
	return names
}

func (s Snapshot) whyVacant(reports map[swarm.NodeID]swarm.FloatingIPReport) string {
	switch members := s.FloatingIP.Members; {
	case !slices.ContainsFunc(members, func(m swarm.FloatingIPMember) bool { return m.Eligible }):
		return "every node is drained, down, or lacks a required label"
	case !slices.ContainsFunc(members, func(m swarm.FloatingIPMember) bool {
		return m.Eligible && reports[m.Node].Role != "" && reports[m.Node].Problem == ""
	}):
		return "no eligible node is healthy"
	}
	return "no node reaches a majority of the voters. Start the nodes that are down, or remove them"
}

// floatingIPRoles returns the part of each member.
func (s Snapshot) floatingIPRoles() map[swarm.NodeID]*NodeFloatingIP {
	state := s.FloatingIPStatus()
	if state == nil {
		return nil
	}
	reports, roles := s.floatingIPReports(), map[swarm.NodeID]*NodeFloatingIP{}
	holder := s.floatingIPHolder(reports)
	for _, m := range s.FloatingIP.Members {
		r := reports[m.Node]
		role := &NodeFloatingIP{Address: state.Address, Role: "voter", Problem: r.Problem}
		switch {
		case m.Node == holder:
			role.Role, role.Busy = string(swarm.FloatingIPHolder), len(state.Standby) > 0
		case r.Role == swarm.FloatingIPDraining, r.Role == swarm.FloatingIPHolder: // its next report is on the way
			role.Role, role.Busy = string(swarm.FloatingIPDraining), true
		case slices.Contains(state.Standby, s.Hostname(m.Node)):
			role.Role = string(swarm.FloatingIPStandby)
		}
		roles[m.Node] = role
	}
	return roles
}

func (s Snapshot) floatingIPProblems() []Problem {
	if f := s.FloatingIPStatus(); f != nil {
		return f.Problems
	}
	return nil
}
