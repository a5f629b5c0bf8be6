package dispatcher

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// service is an AssignedService plus the networks on which it has an address.
type service struct {
	swarm.AssignedService
	unlisted []unlistedTask
	on       map[swarm.NetworkID]bool
	names    []string // additional DNS names, on every network in on
	stopping swarm.Stopping
	older    []swarm.OlderPorts
	withheld []swarm.Alias
}

func newService(e swarm.Endpoint) service {
	s := service{on: make(map[swarm.NetworkID]bool), names: e.Names, stopping: e.Stopping, older: e.Older, withheld: e.Withheld}
	s.ID, s.Mode, s.VIPs, s.Ports, s.PortNames, s.Callers, s.Routes = e.Service, e.Mode, e.VIPs, e.Ports, e.PortNames, e.Callers, e.Routes
	for _, vip := range e.VIPs {
		s.on[vip.Network] = true
	}
	return s
}

// networkView looks up networks and nodes in the cluster state.
type networkView struct{ cluster }

func (n networkView) exists(id swarm.NetworkID) bool {
	_, ok := n.Network(id)
	return ok
}

// knownAs returns a function that looks up a network by its custom name. Only the networks of the
// given addresses are searched.
func (n networkView) knownAs(addresses []swarm.Address) func(name string) swarm.NetworkID {
	return func(name string) swarm.NetworkID {
		return swarm.NetworkKnownAs(func(yield func(swarm.AllocatedNetwork) bool) {
			for _, address := range addresses {
				if network, ok := n.Network(address.Network); ok && !yield(network) {
					return
				}
			}
		}, name)
	}
}

func (n networkView) up(id swarm.NodeID) bool {
	node, known := n.Node(id)
	return known && node.State != swarm.NodeDown
}

func (n networkView) internal(id swarm.NetworkID) bool {
	network, _ := n.Network(id)
	return network.Internal
}

// ingressIPv6 returns the IPv6 address at which a task receives connections to published ports, or
// "" if none of its networks has IPv6.
func (n networkView) ingressIPv6(addresses []swarm.Address) string {
	ipv6 := func(a swarm.Address) netip.Addr {
		network, _ := n.Network(a.Network)
		return network.IPv6.Address(a)
	}
	dual := slices.DeleteFunc(slices.Clone(addresses), func(a swarm.Address) bool { return !ipv6(a).IsValid() })
	if ingress, found := swarm.Entrance(dual, n.internal); found {
		return ipv6(ingress).String()
	}
	return ""
}

// acceptsConnections reports whether a task is healthy, ready and not shutting down.
func acceptsConnections(t swarm.Task) bool {
	return t.Status.State == swarm.TaskHealthy && !t.Status.Unready && t.Desired == swarm.DesiredRun
}

// servingTasks returns, for each replica, the oldest task that accepts connections. The oldest is
// used because a replacement without a health check, or with closed ports, may not work. The replacement gets
// traffic once it has proven stable and the old task is drained.
func servingTasks(tasks []swarm.Task, down map[swarm.NodeID]bool) map[swarm.Replica]swarm.TaskID {
	serving, since := make(map[swarm.Replica]swarm.TaskID), make(map[swarm.Replica]time.Time)
	for i := range tasks {
		t := &tasks[i]
		if replica := t.Replica(); acceptsConnections(*t) && !down[t.Node] && (serving[replica] == "" || t.Created.Before(since[replica])) {
			serving[replica], since[replica] = t.ID, t.Created
		}
	}
	return serving
}

// add registers a live task's aliases with the service and, if serving is set, adds the task as a
// backend.
func (s *service) add(t swarm.Task, facts Facts, serving bool, nets networkView) {
	for _, address := range t.Addresses {
		s.on[address.Network] = true
	}
	for _, network := range facts.Networks {
		for _, name := range network.Aliases {
			alias := swarm.Alias{Network: swarm.FindNamedNetwork(t.Service.Stack(), network.Network, nets.exists, nets.knownAs(t.Addresses)), Name: name}
			if !slices.Contains(s.withheld, alias) {
				s.Aliases = append(s.Aliases, alias)
			}
		}
	}
	ingress, _ := swarm.Entrance(t.Addresses, nets.internal)
	ingress6 := ""
	if len(s.Ports) > 0 {
		ingress6 = nets.ingressIPv6(t.Addresses)
	}
	if serving {
		s.Backends = append(s.Backends, swarm.Backend{
			Task: t.ID, Slot: t.Slot, Node: t.Node, Addresses: t.Addresses, Hostname: facts.Hostname, Entrance: ingress.IP, Entrance6: ingress6,
			Ports: s.portsOf(t.Spec),
		})
		return
	}
	if len(t.Addresses) > 0 && nets.up(t.Node) {
		s.unlisted = append(s.unlisted, newUnlistedTask(t, facts.Hostname))
	}
	if (t.Status.State == swarm.TaskStarting || t.Status.Unready) && t.Desired == swarm.DesiredRun && nets.up(t.Node) {
		s.Starting = append(s.Starting, swarm.Backend{Task: t.ID, Slot: t.Slot, Node: t.Node, Addresses: t.Addresses, Hostname: facts.Hostname})
	}
	if s.isExposed() && ingress.IP != "" {
		s.Others = append(s.Others, swarm.Backend{Task: t.ID, Node: t.Node, Entrance: ingress.IP, Entrance6: ingress6, Ports: s.portsOf(t.Spec)})
	}
}

// portsOf returns the upstream ports of tasks that still run an older task spec. It returns nil if
// those tasks use the same ports as the current routes.
func (s *service) portsOf(spec swarm.Digest) map[string]swarm.RoutePort {
	for _, older := range s.older {
		if older.Spec == spec {
			return older.Ports
		}
	}
	return nil
}

func (s *service) sort() {
	byTask := func(a, b swarm.Backend) int { return cmp.Compare(a.Task, b.Task) }
	slices.SortFunc(s.Backends, byTask)
	slices.SortFunc(s.Others, byTask)
	slices.SortFunc(s.Starting, byTask)
	s.Named = namedTasks(s.Backends, s.unlisted)
	slices.SortFunc(s.Named, byTask)
	if len(s.Backends) > 0 {
		s.Starting = nil
	}
	for network := range s.on {
		for _, name := range s.names {
			s.Aliases = append(s.Aliases, swarm.Alias{Network: network, Name: name})
		}
	}
	slices.SortFunc(s.Aliases, func(a, b swarm.Alias) int {
		return cmp.Or(cmp.Compare(a.Network, b.Network), cmp.Compare(a.Name, b.Name))
	})
	s.Aliases = slices.Compact(s.Aliases)
}

// isExposed reports whether the service is reachable through every node, by a published port or an
// HTTP route.
func (s service) isExposed() bool { return len(s.Ports) > 0 || len(s.Routes) > 0 }

func (s service) reaches(has func(swarm.NetworkID) bool) bool {
	for network := range s.on {
		if has(network) {
			return true
		}
	}
	return false
}
