package status

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/quorum"
	"github.com/gitswarm/gitswarm/swarm"
)

// The reasons of the conditions about redundancy.
const (
	reasonSharedNode = "shared_node"
	reasonSharedZone = "shared_zone"
	reasonQuorumLost = "quorum_lost"
	reasonNoSpare    = "quorum_no_spare"
)

// A risk is a loss of redundancy. It is shown as one problem, and as a condition of each service.
type risk struct {
	Problem
	reason   string
	services []swarm.ServiceID
}

func (s Snapshot) redundancyProblems() (found []Problem) {
	for _, risk := range s.risks() {
		risk.origin = &origin{reason: risk.reason, services: risk.services}
		found = append(found, risk.Problem)
	}
	return found
}

// risks returns the risks of all stacks. The snapshot must have no previews.
func (s Snapshot) risks() (found []risk) {
	cluster := s.newRoom()
	for _, r := range s.examined() {
		if len(s.Tasks[r.Name]) == 0 || r.IsStopped() || r.Removing || r.Healthy.Content == "" {
			continue
		}
		found = append(found, s.quorumRisks(r, cluster.isUp)...)
		if len(s.Nodes) < 2 {
			continue
		}
		for _, set := range cluster.setsOf(r) {
			if risk, ok := set.risk(); ok {
				found = append(found, risk)
			}
		}
	}
	return found
}

// quorumRisks reports the groups that have lost their majority, and those that would with one more member.
// The second is normal while a rollout or a volume operation stops a member.
func (s Snapshot) quorumRisks(r swarm.StackRecord, up func(swarm.NodeID) bool) (found []risk) {
	accepted, _ := s.contentWithSteps(r.Accepted)
	healthy, _ := s.contentWithSteps(r.Healthy)
	tasks := s.Tasks[r.Name]
	for _, group := range (quorum.Stack{Record: r, Accepted: accepted, Healthy: healthy, Tasks: tasks}).Groups() {
		// A member that has never served is being added, and is not yet part of the majority.
		established := slices.DeleteFunc(slices.Clone(group.Members), func(member swarm.Replica) bool {
			_, deployed := healthy.Service(member.Service.Name())
			joins := isRolling(r) || r.Rollout.Phase == swarm.PhaseWaiting && !deployed
			return joins && !slices.ContainsFunc(tasks, func(t swarm.Task) bool { return t.Replica() == member && !t.Status.Healthy.IsZero() })
		})
		missing := slices.DeleteFunc(group.Unavailable(tasks, up), func(member swarm.Replica) bool { return !slices.Contains(established, member) })
		available, majority := len(established)-len(missing), len(established)/2+1
		if len(missing) == 0 || available > majority {
			continue
		}
		counts := fmt.Sprintf("%d of %d members are available (missing: %s)", available, len(established), replicaNames(missing))
		risk := risk{Problem: Problem{Subject: string(r.Name), Stack: r.Name, Action: action(viewStack, "ps", r.Name)}, services: servicesOf(group.Members)}
		risk.Cause = s.membersCause(missing)
		planned := isRolling(r) || s.onlyPlannedStops(r, s.stackOf(r))
		switch {
		case planned && len(missing) == 1:
			continue
		case available < majority:
			risk.Code, risk.reason, risk.Text = codeQuorumLost, reasonQuorumLost, "group "+group.Name+" has lost its quorum: "+counts
		default:
			risk.Code, risk.reason, risk.Text = codeQuorumNoSpare, reasonNoSpare, "group "+group.Name+" has no member to spare: "+counts
		}
		found = append(found, risk)
	}
	return found
}

func isRolling(r swarm.StackRecord) bool {
	return r.Rollout.Phase == swarm.PhaseProgressing || r.Rollout.Phase == swarm.PhaseRollingBack
}

// risk reports a node, or else a zone, that the set cannot afford to lose.
func (p *placedSet) risk() (risk, bool) {
	for _, key := range append([]string{"node.id"}, p.Keys[:min(len(p.Keys), 1)]...) {
		domains := make(map[string][]placedReplica)
		for _, replica := range p.replicas {
			if value, _ := swarm.NodeValue(*replica.node, key); value != "" {
				domains[value] = append(domains[value], replica)
			}
		}
		for _, value := range slices.Sorted(maps.Keys(domains)) {
			if crowd := domains[value]; len(crowd) > 1 && len(crowd) > p.tolerance() {
				if risk, ok := p.sharing(key, value, crowd); ok {
					return risk, true
				}
			}
		}
	}
	return risk{}, false
}

// needsMajority reports whether the replicas are, or may be, the members of a cluster. Replicas with
// data of their own are no substitute for each other.
func (p *placedSet) needsMajority() bool { return p.Group || !p.isStateless(p.replicas[0].service) }

// tolerance returns how many replicas the set can lose at once.
func (p *placedSet) tolerance() int {
	if p.needsMajority() {
		return (len(p.replicas) - 1) / 2
	}
	return len(p.replicas) - 1
}

// sharing describes replicas that share a node or zone. If none of them can leave it, that is reported only
// for the node of a declared group.
func (p *placedSet) sharing(key, value string, crowd []placedReplica) (risk, bool) {
	move, found := p.bestMove(crowd, func(to *swarm.Node) bool {
		other, _ := swarm.NodeValue(*to, key)
		return other != value
	})
	group, onNode := crowd[0].service.Quorum, key == "node.id"
	if !found && (group == "" || !onNode) {
		return risk{}, false
	}

	r := risk{Problem: Problem{Code: codeSharedNode, Stack: p.stack, Subject: string(p.stack)}, reason: reasonSharedNode}
	var members []swarm.Replica
	for _, replica := range crowd {
		members = append(members, replica.Replica)
	}
	r.services = servicesOf(members)
	if r.Text = replicaNames(members) + " share the same node, " + p.room.shot.Hostname(crowd[0].node.ID); !onNode {
		r.Code, r.reason, r.Text = codeSharedZone, reasonSharedZone, replicaNames(members)+" share the same "+key[strings.LastIndex(key, ".")+1:]+", "+value
	}
	switch {
	case group != "":
		r.Text += ", so its loss would cost group " + group + " its quorum"
	case len(crowd) < len(p.replicas) || p.Group:
		r.Text += ". If they are members of a cluster, its loss would cost them their quorum"
	default:
		r.Text += ", so its loss would stop the service"
	}

	if !found {
		r.Text, r.Action = r.Text+". No other node can take a member; add or activate one", listNodes
		return r, true
	}
	next, note := p.actionFor(move)
	if r.Action = cmp.Or(next, action(viewStack, "ps", p.stack)); note != "" {
		r.Text += ". " + note
	}
	return r, true
}

func replicaNames(replicas []swarm.Replica) string {
	var names []string
	for _, replica := range replicas {
		names = append(names, swarm.SlotName(replica.Service.Name(), replica.Slot))
	}
	if last := len(names) - 1; last > 4 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:3], ", "), len(names)-3)
	} else if last > 0 {
		return strings.Join(names[:last], ", ") + " and " + names[last]
	}
	return names[0]
}

func servicesOf(replicas []swarm.Replica) (services []swarm.ServiceID) {
	for _, replica := range replicas {
		services = append(services, replica.Service)
	}
	return slices.Compact(services)
}
