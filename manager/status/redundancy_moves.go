package status

import (
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/quorum"
	"github.com/gitswarm/gitswarm/internal/singlewriter"
	"github.com/gitswarm/gitswarm/internal/spread"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/swarm"
)

// VolumeMoves returns the commands that would improve the spread of a stack's replicas that have
// volumes, in the order in which to run them. An empty name stands for all stacks.
func (s Snapshot) VolumeMoves(name swarm.StackName) (commands []string) {
	s, _ = s.split()
	cluster := s.newRoom()
	for _, r := range s.Stacks {
		if name != "" && r.Name != name {
			continue
		}
		for _, set := range cluster.setsOf(r) {
			left := slices.DeleteFunc(slices.Clone(set.replicas), func(replica placedReplica) bool { return !set.hasVolumeHere(replica) })
			var taken []*swarm.Node // a node cannot receive a second copy of a volume
			for {
				m, found := set.bestMove(left, func(to *swarm.Node) bool { return !slices.Contains(taken, to) })
				if !found {
					break
				}
				if next, _ := set.actionFor(m); next.command != "" {
					commands = append(commands, next.command)
					set.layout.Add(m.node, -1)
					set.layout.Add(m.to, +1)
					taken = append(taken, m.to)
				}
				left = slices.DeleteFunc(left, func(replica placedReplica) bool { return replica.Replica == m.Replica })
			}
		}
	}
	return commands
}

// room knows the nodes of a snapshot and what their tasks have reserved.
type room struct {
	shot   Snapshot
	nodes  map[swarm.NodeID]*swarm.Node
	active []*swarm.Node
	claims map[swarm.NodeID][]*swarm.Claims // nil until it is needed
}

func (s Snapshot) newRoom() *room {
	r := &room{shot: s, nodes: make(map[swarm.NodeID]*swarm.Node, len(s.Nodes))}
	for i := range s.Nodes {
		node := &s.Nodes[i]
		if r.nodes[node.ID] = node; node.Takes() {
			r.active = append(r.active, node)
		}
	}
	return r
}

// fits reports whether a node could run one more replica of a service.
func (r *room) fits(service *swarm.Service, node *swarm.Node) bool {
	if r.claims == nil {
		r.claims = make(map[swarm.NodeID][]*swarm.Claims)
		for _, tasks := range r.shot.Tasks {
			for i := range tasks {
				if t := &tasks[i]; t.Claims != nil && t.Status.State.Live() {
					r.claims[t.Node] = append(r.claims[t.Node], t.Claims)
				}
			}
		}
	}
	free, need := node.Description.Resources, service.Reservations
	for _, claims := range r.claims[node.ID] {
		free.Memory, free.NanoCPUs = free.Memory-claims.Resources.Memory, free.NanoCPUs-claims.Resources.NanoCPUs
		for _, port := range service.Task.HostPorts {
			if port.Published != 0 && slices.ContainsFunc(claims.Ports, port.Excludes) {
				return false
			}
		}
	}
	lacksDevice := slices.ContainsFunc(need.Generic, func(want swarm.GenericResource) bool {
		return !slices.ContainsFunc(free.Generic, func(has swarm.GenericResource) bool { return has.Kind == want.Kind })
	})
	return service.Fits(node) && !lacksDevice && need.Memory <= max(free.Memory, 0) && need.NanoCPUs <= max(free.NanoCPUs, 0)
}

// placedSet is a quorum.SpreadSet with the nodes of its replicas.
type placedSet struct {
	quorum.SpreadSet
	room     *room
	stack    swarm.StackName
	content  *swarm.Stack
	replicas []placedReplica // at least two
	layout   *spread.Layout
}

type placedReplica struct {
	swarm.Replica
	service *swarm.Service
	node    *swarm.Node
}

// setsOf returns the sets of a stack that have several replicas and are at rest. While a replica is
// missing or on its way, the spread is about to change.
func (r *room) setsOf(record swarm.StackRecord) (sets []*placedSet) {
	content, _ := r.shot.ContentOf(Target(record))
	if content == nil || !arrived(record) {
		return nil
	}
	live := make(map[string][]*swarm.Task)
	for tasks, i := r.shot.Tasks[record.Name], 0; i < len(tasks); i++ {
		if t := &tasks[i]; t.Run == nil && t.Status.State.Live() && (t.Desired <= swarm.DesiredRun || r.isUp(t.Node)) {
			live[t.Service.Name()] = append(live[t.Service.Name()], t)
		}
	}
	seen := make(map[string]bool)
	for i := range content.Services {
		service := &content.Services[i]
		if seen[service.Name] || service.Mode != swarm.Replicated || content.Awaits(service.Name) {
			continue
		}
		set := &placedSet{SpreadSet: quorum.SpreadSetOf(content, service), room: r, stack: record.Name, content: content}
		for _, name := range set.Services {
			seen[name] = true
		}
		if set.locate(record, live) && len(set.replicas) > 1 {
			sets = append(sets, set)
		}
	}
	return sets
}

func (r *room) isUp(id swarm.NodeID) bool {
	return r.nodes[id] != nil && r.nodes[id].State != swarm.NodeDown
}

// locate fills in the replicas, and reports whether each has exactly one task, which serves.
func (p *placedSet) locate(record swarm.StackRecord, live map[string][]*swarm.Task) bool {
	p.layout = spread.NewLayout(p.Keys, p.Group)
	for _, name := range p.Services {
		service, _ := p.content.Service(name)
		wanted, _ := record.ReplicasOf(&service)
		if len(live[name]) != wanted {
			return false
		}
		slices.SortFunc(live[name], func(a, b *swarm.Task) int { return a.Slot - b.Slot })
		for _, t := range live[name] {
			if !serves(*t) || !p.room.isUp(t.Node) {
				return false
			}
			p.replicas = append(p.replicas, placedReplica{t.Replica(), &service, p.room.nodes[t.Node]})
			p.layout.Add(p.room.nodes[t.Node], 1)
		}
	}
	return true
}

type move struct {
	placedReplica
	to *swarm.Node
}

// bestMove returns a move of one of the replicas that improves the spread. Later replicas go first.
func (p *placedSet) bestMove(replicas []placedReplica, allowed func(to *swarm.Node) bool) (m move, found bool) {
	search := spread.Search{To: p.room.active}
	on := make(map[*swarm.Node][]placedReplica)
	for _, replica := range slices.Backward(replicas) {
		if !replica.node.Takes() || p.isBound(replica) {
			continue
		}
		if on[replica.node] = append(on[replica.node], replica); len(on[replica.node]) == 1 {
			search.From = append(search.From, replica.node)
		}
	}
	search.Accepts = func(from, to *swarm.Node) bool {
		at := slices.IndexFunc(on[from], func(replica placedReplica) bool { return allowed(to) && p.couldRun(replica, to) })
		if at >= 0 {
			m = move{on[from][at], to}
		}
		return at >= 0
	}
	from, _ := p.layout.BestMove(search)
	return m, from != nil
}

// isBound reports whether a replica cannot move alone, because it follows another service or shares
// a directory of a volume with other replicas or services on purpose.
func (p *placedSet) isBound(replica placedReplica) bool {
	service := replica.service
	if service.Task.Beside() != "" || service.Task.MountsWorkTree() || sharesHostDirectory(service, replica.Slot) {
		return true
	}
	if !p.hasVolumeHere(replica) || service.Quorum != "" && service.Replicas > 1 {
		return false
	}
	if singlewriter.SharesVolumes(service) && slices.ContainsFunc(service.Task.Mounts, isWholeVolume) && len(p.Services) == 1 {
		return true
	}
	return slices.ContainsFunc(p.content.Services, func(other swarm.Service) bool {
		// The sidecar of a member moves with it, unless it holds several members together.
		shares := func(s *swarm.Service) bool { return s.Name != other.Name && sharesDirectory(s, &other) }
		peer := func(r placedReplica) bool {
			return r.Replica != replica.Replica && (r.service.Name == other.Name || shares(r.service))
		}
		return shares(service) && slices.ContainsFunc(p.replicas, peer)
	})
}

// sharesDirectory reports whether two services mount the same volume, other than by a directory for each slot.
func sharesDirectory(a, b *swarm.Service) bool {
	return slices.ContainsFunc(a.Task.Mounts, func(m swarm.Mount) bool {
		return isWholeVolume(m) && slices.ContainsFunc(b.Task.Mounts, func(o swarm.Mount) bool { return o.Kind == m.Kind && o.Source == m.Source })
	})
}

func isWholeVolume(m swarm.Mount) bool {
	return m.Named() && !strings.Contains(m.Subpath, ".Task.Slot")
}

func (p *placedSet) couldRun(replica placedReplica, to *swarm.Node) bool {
	there := 0
	for _, other := range p.replicas {
		there += number(other.Service == replica.Service && other.node == to)
	}
	limit := replica.service.MaxPerNode
	return (limit == 0 || there < limit) && p.room.fits(replica.service, to) && !p.hasVolumeOn(replica, to)
}

// isStateless reports whether a service's replicas can move without leaving data behind.
func (p *placedSet) isStateless(service *swarm.Service) bool {
	hasData := func(r placedReplica) bool { return r.service.Name == service.Name && p.hasVolumeHere(r) }
	return spread.Stateless(service) && !slices.ContainsFunc(p.replicas, hasData)
}

func (p *placedSet) hasVolumeHere(replica placedReplica) bool {
	return p.hasVolumeOn(replica, replica.node)
}

// hasVolumeOn reports whether a node stores a current copy of one of a replica's volumes.
func (p *placedSet) hasVolumeOn(replica placedReplica, node *swarm.Node) bool {
	mounted := ownership.Mounted(p.stack, replica.service.Replica(replica.Slot).Task)
	return len(mounted) > 0 && slices.ContainsFunc(p.room.shot.Volumes, func(v swarm.KeptVolume) bool {
		return v.Node == node.ID && v.Mount == nil && v.Dropped.IsZero() && !v.Moved() && slices.Contains(mounted, v.ID)
	})
}

// actionFor returns the command that makes a move, and what the user should know first. There is no command
// for data in host directories.
func (p *placedSet) actionFor(m move) (next Action, note string) {
	name := swarm.SlotName(m.service.Name, m.Slot)
	switch {
	case p.isStateless(m.service):
		return commandOnly("gitswarm stack rebalance " + string(p.stack)), ""
	case m.service.WritesFolders():
		if note = "A move leaves data in host directories behind"; p.hasVolumeHere(m.placedReplica) {
			break
		}
		return Action{}, "No command can move " + name + " with its data; keep the data in a named volume"
	case !p.hasVolumeHere(m.placedReplica): // its volumes are network shares
		return restart(m.Service), ""
	}
	sibling := func(r placedReplica) bool { return r.Service == m.Service && r.Slot != m.Slot && r.node == m.node }
	if slices.ContainsFunc(p.replicas, sibling) && slices.ContainsFunc(m.service.Task.Mounts, isWholeVolume) {
		note = "They use the same files, and moving " + name + " gives it a separate copy"
	}
	return commandOnly("gitswarm volume move " + string(p.stack) + "/" + name + " " + p.room.shot.Hostname(m.to.ID)), note
}
