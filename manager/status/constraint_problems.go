package status

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/singlewriter"
	"github.com/gitswarm/gitswarm/internal/volumeslots"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/swarm"
)

// The codes of services that their placement constraints keep from running.
var (
	codeServicePinned = define(Definition{
		Code: "service-pinned", Kind: "WAIT", Severity: Warning,
		Meaning: "Every node that meets a service's placement constraints is down or gone.",
		Remedy:  "Bring the node back, give another node its label, or change the constraint.",
	})
	codeVolumeMisplaced = define(Definition{
		Code: "volume-misplaced", Kind: "WAIT", Severity: Warning, Delay: WaitingAlertDelay,
		Meaning: "A volume is on a node that the placement constraints of its service exclude.",
		Remedy:  "Move it with `gitswarm volume move`, or change the constraint.",
	})
)

// constraintProblems reports the services that can run on no node, or not on the node of their volume.
func (s Snapshot) constraintProblems() (found []Problem) {
	for _, r := range s.examinedWithBorrowers() {
		next := s.nextContent(r)
		if next == nil || r.Removing || r.IsStopped() {
			continue
		}
		var reported []swarm.VolumeID
		for _, service := range next.Services {
			replicas, _ := r.ReplicasOf(&service)
			if runs := replicas > 0 || service.Schedule.Line != ""; !runs || len(service.Constraints) == 0 || service.Mode.PerNode() {
				continue
			}
			if s.lacksNode(r, service) && s.isPinned(r, service) {
				found = append(found, s.pinnedProblem(r, service))
				continue
			}
			misplaced := s.misplacedVolumes(r, service)
			if len(misplaced) == 0 || slices.Contains(reported, misplaced[0].ID) {
				continue
			}
			reported = append(reported, namedVolumes(r.Name, service, false)...) // they move together
			for _, v := range misplaced {
				found = append(found, s.misplacedProblem(r, next, service, v))
			}
		}
	}
	return found
}

// nextContent returns the content whose constraints decide where data has to be. That of a waiting rollout
// counts, because the rollout may be waiting for the data.
func (s Snapshot) nextContent(r swarm.StackRecord) *swarm.Stack {
	revision := Target(r)
	if r.Rollout.Phase == swarm.PhaseWaiting {
		revision = r.Accepted
	}
	content, _ := s.ContentOf(revision)
	return content
}

// lacksNode reports whether a replica of a service should run, but has no node that is up.
func (s Snapshot) lacksNode(r swarm.StackRecord, service swarm.Service) bool {
	return slices.ContainsFunc(s.Tasks[r.Name], func(t swarm.Task) bool {
		return t.Service.Name() == service.Name && t.Desired <= swarm.DesiredRun && t.Status.State.Live() && !s.there(t.Node)
	})
}

// isPinned reports whether a service has run, but no node that is up meets its constraints any more, nor those
// of a waiting rollout.
func (s Snapshot) isPinned(r swarm.StackRecord, service swarm.Service) bool {
	healthy, _ := s.ContentOf(r.Healthy)
	before, ran := healthy.Service(service.Name)
	next, stays := s.nextContent(r).Service(service.Name)
	return ran && len(before.Constraints) > 0 && !slices.ContainsFunc(s.Nodes, func(n swarm.Node) bool {
		return n.State != swarm.NodeDown && (before.Fits(&n) || stays && next.Fits(&n))
	})
}

func (s Snapshot) pinnedProblem(r swarm.StackRecord, service swarm.Service) Problem {
	var node swarm.NodeID
	if at := slices.IndexFunc(s.Nodes, func(n swarm.Node) bool { return service.Fits(&n) }); at >= 0 {
		node = s.Nodes[at].ID
	}
	problem := Problem{
		Code: codeServicePinned, Subject: string(r.Name), Service: swarm.NewServiceID(r.Name, service.Name),
		Text:  fmt.Sprintf("%s cannot start: no node meets its constraints (%s)", service.Name, strings.Join(service.Constraints, ", ")),
		Since: s.node(node).Since, Cause: s.lostNodeCause(node), Advice: &Advice{append(s.waitOptions(node), s.unpinOptions(service)...)},
	}
	if node != "" {
		problem.Text = fmt.Sprintf("%s cannot start: its constraints allow only %s", service.Name, s.describeLost(node))
	}
	return problem
}

// unpinOptions returns the ways to give a pinned service another node.
func (s Snapshot) unpinOptions(service swarm.Service) (options []Option) {
	if node, labels := s.nodeToLabel(service); len(labels) > 0 {
		options = append(options, newOption(
			"place", "Let "+s.Hostname(node)+" run "+service.Name+", if it has what the label stands for",
			commandOnly("gitswarm node label "+s.nodeArgument(node)+" "+strings.Join(labels, " ")),
		))
	}
	text := fmt.Sprintf("Change the constraints of %s (%s) in its Compose file and deploy that, or add a node that meets them",
		service.Name, strings.Join(service.Constraints, ", "))
	return append(options, Option{Kind: "place", Text: text})
}

// nodeToLabel returns a node that would meet a service's constraints with additional labels, as NAME=VALUE. It
// overwrites no label, because other services may depend on that.
func (s Snapshot) nodeToLabel(service swarm.Service) (swarm.NodeID, []string) {
	for _, node := range s.Nodes {
		labeled, added := node, []string{}
		labeled.Labels = map[string]string{}
		maps.Copy(labeled.Labels, node.Labels)
		for _, text := range service.Constraints {
			c, _ := swarm.ParseConstraint(text) // one that cannot be read is never met
			if name, isLabel := strings.CutPrefix(c.Key, "node.labels."); isLabel && !c.Not && labeled.Labels[name] == "" {
				labeled.Labels[name], added = c.Value, append(added, name+"="+c.Value)
			}
		}
		if node.Takes() && service.Fits(&labeled) {
			return node.ID, added
		}
	}
	return "", nil
}

// postponed removes the commands of options that cannot work until a service has a node.
func postponed(options []Option, service swarm.Service) []Option {
	for i, option := range options {
		if option.Command != "" {
			options[i] = Option{Kind: option.Kind, Text: option.Text + " (once a node can run " + service.Name + ")"}
		}
	}
	return options
}

// roomOption explains how to get a node for the restore of a lost copy. It returns false if there is one.
func (s Snapshot) roomOption(r swarm.StackRecord, v swarm.KeptVolume) (option Option, needed bool) {
	_, users := s.usersOf(v.ID)
	if s.there(v.Node) || len(users) == 0 {
		return option, false
	}
	next := s.nextContent(r)
	canShare := volumeslots.Directories(v.ID, r.Name, users, cmp.Or(v.Slots, "1")) != nil
	option = Option{Kind: "place", Text: "Add a node that can run " + users[0].Name + ", because none of the others can take this data"}
	for i := range s.Nodes {
		node := &s.Nodes[i]
		isThere := func(other swarm.KeptVolume) bool { return other.Node == node.ID && other.Current() }
		taken := slices.ContainsFunc(s.recordsOf(v.ID), isThere)
		refuses := func(service swarm.Service) bool {
			changed, stays := next.Service(service.Name)
			fits := service.Fits(node) || stays && changed.Fits(node)
			mustRun := service.Quorum != "" && !r.IsStopped() // the restore would have to stop the member that is there
			peers, _ := singlewriter.Peers(v.ID, r, service, s.Volumes)
			return !fits || slices.ContainsFunc(peers, isThere) || taken && (!canShare || mustRun || service.MaxPerNode == 1)
		}
		switch {
		case node.State == swarm.NodeDown || slices.ContainsFunc(users, refuses):
		case node.Availability == swarm.NodeActive:
			return Option{}, false
		default:
			option = newOption("place", "Let "+s.Hostname(node.ID)+", which is "+string(node.Availability)+", take the data",
				action(viewNode, "node activate", s.nodeArgument(node.ID)))
		}
	}
	return option, true
}

// misplacedVolumes returns the copies of the first volume that keeps replicas of a service on nodes that its
// constraints exclude. The copies on lost nodes have their own problem.
func (s Snapshot) misplacedVolumes(r swarm.StackRecord, service swarm.Service) (misplaced []swarm.KeptVolume) {
	fits := func(v swarm.KeptVolume) bool {
		node := s.node(v.Node)
		return service.Fits(&node)
	}
	for _, id := range namedVolumes(r.Name, service, false) {
		records := s.recordsOf(id)
		for _, v := range records {
			if !v.Current() || v.Fault != "" || !s.there(v.Node) || fits(v) || s.holdOn(v).Operation == ownership.Move {
				continue
			}
			standsIn := func(other swarm.KeptVolume) bool {
				return other.Current() && fits(other) && (v.Slots == "" || other.Slots == "" || other.Slots.Overlaps(v.Slots))
			}
			wanted := v.Slots == "" || volumeslots.Wanted(r, service, s.Tasks[r.Name]).Overlaps(v.Slots)
			if wanted && !slices.ContainsFunc(records, standsIn) {
				misplaced = append(misplaced, v)
			}
		}
		if len(misplaced) > 0 {
			break
		}
	}
	return misplaced
}

func (s Snapshot) misplacedProblem(r swarm.StackRecord, content *swarm.Stack, service swarm.Service, v swarm.KeptVolume) Problem {
	problem := Problem{
		Code: codeVolumeMisplaced, Subject: s.shown(v.ID), Service: swarm.NewServiceID(r.Name, service.Name), Node: s.Hostname(v.Node),
		Text: fmt.Sprintf("is on %s, which the constraints of %s exclude", s.Hostname(v.Node), service.Name),
	}
	to := s.destination(v, mounting(r.Name, content.Services, v.ID))
	if to == "" {
		problem.Text, problem.Action = problem.Text+", and no other node can take it; add one, or change the constraints", listNodes
		return problem
	}
	problem.Action = action(viewVolume, "volume move", s.shown(v.ID), s.nodeArgument(to))
	if s.hasPeers(v) {
		problem.Action = problem.Action.with("--from", s.nodeArgument(v.Node))
	}
	return problem
}

// destination returns a node that suits all users of a volume and has no live copy of it, or "". It prefers
// the standby node, which has most of the data already.
func (s Snapshot) destination(v swarm.KeptVolume, users []swarm.Service) (to swarm.NodeID) {
	for i := range s.Nodes {
		node := &s.Nodes[i]
		occupied := slices.ContainsFunc(s.recordsOf(v.ID), func(other swarm.KeptVolume) bool { return other.Node == node.ID && other.Current() })
		excluded := slices.ContainsFunc(users, func(service swarm.Service) bool { return !service.Fits(node) })
		switch {
		case !node.Takes() || occupied || excluded:
		case node.ID == v.Standby.Node:
			return node.ID
		default:
			to = cmp.Or(to, node.ID)
		}
	}
	return to
}
