package dns

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/util/persistent"
	"github.com/gitswarm/gitswarm/swarm"
)

// How long a client may keep an answer, in seconds. VIPs outlive their
// backends; addresses of tasks do not.
const (
	vipTTL  = 5
	taskTTL = 1
)

// Zone is all that one container can look up. It is never changed: a new one
// takes its place, and shares with it what stays.
type Zone struct {
	names    *persistent.Map[string, []meaning] // lower case, without the final dot and without a stack: see meanings
	owners   *persistent.Map[netip.Addr, owner]
	services []swarm.AssignedService        // that names and owners are of, by ID
	subnets  []netip.Prefix                 // of its networks: their addresses are never asked of others
	six      map[swarm.NetworkID]swarm.IPv6 // of those that have it
	suffixes []suffix                       // names of its networks
	closed   bool                           // no name is asked of others
	servers  []string                       // who is asked instead of the node's resolvers
	self     meaning                        // see WithSelf; without an answer in a shared zone
	local    localDomains
}

// WithSelf returns the zone for one container in which the name and the aliases of its
// service resolve to its own address, as with Docker Compose.
func (z *Zone) WithSelf(c Container) *Zone {
	own := z.shared(c, c.Addresses)
	if len(own) == 0 {
		return z
	}
	personal := *z
	personal.self = meaning{&answer{addresses: own, all: c.Addresses, ttl: taskTTL, service: true}, ownService, c.Service}
	return &personal
}

// Container is who looks names up.
type Container struct {
	Service   swarm.ServiceID
	Addresses []swarm.Address
	Servers   []string // whom it wants asked instead of the node's resolvers
}

// Key is equal for containers that can look up the same.
func (c Container) Key() string {
	var b strings.Builder
	b.WriteString(string(c.Service.Stack()) + "\n")
	for _, a := range c.ordered() {
		b.WriteString(string(a.Network) + "\n")
	}
	b.WriteString(strings.Join(c.Servers, " "))
	return b.String()
}

// ordered returns the addresses by network.
func (c Container) ordered() []swarm.Address {
	return persistent.Sorted(c.Addresses, func(a, b swarm.Address) int { return cmp.Compare(a.Network, b.Network) })
}

func (c Container) isOn(id swarm.NetworkID) bool {
	return slices.ContainsFunc(c.Addresses, func(a swarm.Address) bool { return a.Network == id })
}

// owner is who has an address.
type owner struct {
	name  string // that stands for the address alone; empty means nobody
	ports []swarm.PortName
}

// answer is what a name stands for; it may stand for nothing at present.
type answer struct {
	addresses []netip.Addr    // of both families
	all       []swarm.Address // those on every network, from which NAME.NETWORK selects
	ttl       uint32
	service   bool // it stands for a service, not for one task or the list of its tasks

	readiness readiness    // of the service; zero for the names of its tasks
	node      swarm.NodeID // only for the names of a single task
}

// meaning is what a service gives a name.
type meaning struct {
	*answer
	rank rank
	by   swarm.ServiceID
}

func (m meaning) equal(other meaning) bool {
	return m.by == other.by && m.rank == other.rank && slices.Equal(m.all, other.all)
}

// rank says which of two meanings a name has. The lower one wins; equal ones
// add up, as for an alias that several services carry.
type rank int

const (
	ownService rank = iota
	ownAlias
	qualified
	otherService
	otherAlias
	hostname
	unlistedHostname // of a task that takes no connections for its service
)

// newZone computes what an endpoint can look up: the services that share a
// network with it, its own stack's first.
func newZone(c Container, networks []swarm.AssignedNetwork, services []swarm.AssignedService) *Zone {
	return new(Zone).Next(c, networks, ByID(services), new(Changes))
}

// Next computes the zone that takes the place of z, for an endpoint on the same
// networks and of the same stack. The services are sorted by ID.
func (z *Zone) Next(c Container, networks []swarm.AssignedNetwork, services []swarm.AssignedService, t *Changes) *Zone {
	on := map[swarm.NetworkID]bool{}
	for _, a := range c.Addresses {
		on[a.Network] = true
	}
	six := map[swarm.NetworkID]swarm.IPv6{}
	for _, n := range networks {
		if on[n.ID] && n.IPv6.Enabled {
			six[n.ID] = n.IPv6
		}
	}
	if !maps.Equal(z.six, six) {
		z = new(Zone) // each name has other addresses
	}
	made := &Zone{names: z.names.Fork(), owners: z.owners.Fork(), services: services, six: six, closed: true, servers: c.Servers}
	for _, n := range networks {
		if !on[n.ID] {
			continue
		}
		for _, text := range []string{n.Subnet, n.IPv6.Subnet} {
			if subnet, err := netip.ParsePrefix(text); err == nil {
				made.subnets = append(made.subnets, subnet.Masked())
			}
		}
		made.suffixes = append(made.suffixes, suffixesOf(n)...)
		made.closed = made.closed && n.Internal
	}

	gone, come := t.Of(z.services, services)
	changed := map[swarm.ServiceID]taskSet{}
	for _, s := range gone {
		if !reachable(on, s) {
			continue
		}
		if at, stays := slices.BinarySearchFunc(come, s, compareID); stays {
			changed[s.ID] = changedTasks(s, come[at])
		}
		made.removeService(c, on, s, changed[s.ID])
	}
	for _, s := range come {
		if reachable(on, s) {
			made.addService(c, on, s, changed[s.ID])
		}
	}
	return made
}

// removeService takes back what addService adds for the same arguments.
func (z *Zone) removeService(c Container, on map[swarm.NetworkID]bool, s swarm.AssignedService, tasks taskSet) {
	its := &Zone{names: new(Zone).names.Fork(), owners: new(Zone).owners.Fork(), six: z.six}
	its.addService(c, on, s, tasks)
	for name, meanings := range its.names.All() {
		all, _ := z.names.Get(name)
		all = slices.Clone(all)
		for _, m := range meanings {
			if at := slices.IndexFunc(all, m.equal); at >= 0 {
				all = slices.Delete(all, at, at+1)
			}
		}
		if len(all) == 0 {
			z.names.Remove(name)
		} else {
			z.names.Set(name, all)
		}
	}
	for ip, by := range its.owners.All() {
		if now, _ := z.owners.Get(ip); now.name == by.name {
			z.owners.Remove(ip)
		}
	}
}

// addService adds the names of a service and of the given tasks.
func (z *Zone) addService(c Container, on map[swarm.NetworkID]bool, s swarm.AssignedService, tasks taskSet) {
	service, stack := strings.ToLower(s.ID.Name()), strings.ToLower(string(s.ID.Stack()))
	plain, alias := ownService, ownAlias
	if s.ID.Stack() != c.Service.Stack() {
		plain, alias = otherService, otherAlias
	}

	z.addTasks(c, s, tasks, plain)
	each := &answer{ttl: taskTTL}
	for _, b := range s.Backends {
		each.addresses = append(each.addresses, z.shared(c, b.Addresses)...)
		if each.all == nil {
			each.all = slices.Clip(b.Addresses) // most services have one task
		} else {
			each.all = append(each.all, b.Addresses...)
		}
	}
	whole := &answer{addresses: each.addresses, all: each.all, ttl: taskTTL, service: true}
	if vips := z.shared(c, s.VIPs); s.Mode != swarm.DNSRR && len(vips) > 0 {
		whole = &answer{addresses: vips, all: s.VIPs, ttl: vipTTL, service: true}
		z.hold(c, s.VIPs, owner{service + "." + stack, s.PortNames})
	}
	whole.readiness = readinessOf(s)

	add := func(name string, a *answer, r rank) { z.add(name, meaning{a, r, s.ID}) }
	add(service, whole, plain)
	add(ofTasks+service, each, plain)
	for _, a := range s.Aliases {
		if on[a.Network] {
			there := *whole // an alias belongs to one network
			there.all = onNetwork(whole.all, a.Network)
			add(strings.ToLower(a.Name), &there, alias)
		}
	}
}

// addTasks adds the names of the given tasks of a service.
func (z *Zone) addTasks(c Container, s swarm.AssignedService, tasks taskSet, plain rank) {
	backends := map[swarm.TaskID]bool{} // starting tasks can be in both lists
	for _, b := range s.Backends {
		if tasks.has(b.Task) {
			backends[b.Task] = true
			z.addTask(c, s, b, plain, hostname)
		}
	}
	for _, b := range s.Named {
		if tasks.has(b.Task) && !backends[b.Task] {
			z.addTask(c, s, b, plain, unlistedHostname)
		}
	}
}

// addTask adds the names of one task, with the given ranks for its slot and its hostname.
func (z *Zone) addTask(c Container, s swarm.AssignedService, b swarm.Backend, slotRank, hostnameRank rank) {
	own := z.shared(c, b.Addresses)
	if len(own) == 0 {
		return
	}
	one := &answer{addresses: own, all: b.Addresses, ttl: taskTTL, node: b.Node}
	add := func(name string, r rank) { z.add(name, meaning{one, r, s.ID}) }
	host := strings.ToLower(b.Task.Hostname())
	add(host, hostname)
	if b.Slot > 0 {
		slot := strings.ToLower(swarm.SlotName(s.ID.Name(), b.Slot))
		add(slot, slotRank)
		host = slot + "." + strings.ToLower(string(s.ID.Stack()))
	}
	z.hold(c, b.Addresses, owner{host, s.PortNames})
	if b.Hostname != "" {
		add(strings.ToLower(b.Hostname), hostnameRank)
	}
}

// hold notes who has the addresses that the endpoint can meet.
func (z *Zone) hold(c Container, addresses []swarm.Address, by owner) {
	for _, a := range addresses {
		if !c.isOn(a.Network) {
			continue
		}
		if ip, err := netip.ParseAddr(a.IP); err == nil {
			z.owners.Set(ip, by)
		}
		if six := z.ipv6(a); six.IsValid() {
			z.owners.Set(six, by)
		}
	}
}

// add gives a name one more meaning.
func (z *Zone) add(name string, m meaning) {
	all, _ := z.names.Get(name)
	z.names.Set(name, append(slices.Clip(all), m))
}

// find returns what a name stands for: its best meaning, or all that are as good.
func (z *Zone) find(name string) (found answer, known bool) {
	all := z.meanings(name)
	if z.self.answer != nil && strings.EqualFold(name, z.self.by.Name()) {
		return *z.self.answer, true // also before the managers know that the container runs
	}
	if len(all) == 0 {
		return z.findOnNetwork(name)
	}
	return z.choose(all), true
}

// choose returns the best of the meanings, or the sum of those that are as good.
func (z *Zone) choose(all []meaning) (found answer) {
	best := unlistedHostname
	for _, m := range all {
		best = min(best, m.rank)
	}
	own := func(m meaning) bool { return m.rank == best && m.service && m.by == z.self.by }
	if z.self.answer != nil && slices.ContainsFunc(all, own) {
		return *z.self.answer
	}
	if len(all) == 1 {
		return *all[0].answer
	}
	found.ttl = vipTTL
	for _, m := range all {
		if m.rank != best {
			continue
		}
		serving, shared := mostReady(m, all)
		if shared { // the name may move to another virtual IP at any time
			found.ttl = taskTTL
		}
		for _, m := range serving {
			if z.self.answer != nil && m.service && m.by == z.self.by {
				return *z.self.answer
			}
			found.ttl = min(found.ttl, m.ttl)
			found.addresses = append(found.addresses, m.addresses...)
			found.all = append(found.all, m.all...)
		}
	}
	slices.SortFunc(found.addresses, netip.Addr.Compare)
	found.addresses = slices.Compact(found.addresses)
	slices.SortFunc(found.all, func(a, b swarm.Address) int {
		return cmp.Or(cmp.Compare(a.Network, b.Network), cmp.Compare(a.IP, b.IP))
	})
	return found
}

// ofTasks begins the names that stand for a service's tasks, and never for its
// virtual address.
const ofTasks = "tasks."

// meanings lists all that a name stands for. The names of services and slots may
// have their stack before or behind them, as in "shop_web.1" and "web.1.shop": kept
// like that they would be most of what a node remembers.
func (z *Zone) meanings(name string) []meaning {
	all, _ := z.names.Get(name)
	all = slices.Clip(all)
	if dot := strings.LastIndexByte(name, '.'); dot > 0 {
		all = z.appendOf(all, name[dot+1:], name[:dot])
	}
	rest, tasks := strings.CutPrefix(name, ofTasks)
	for i := range len(rest) {
		if rest[i] != '_' {
			continue
		}
		if plain := rest[i+1:]; tasks {
			all = z.appendOf(all, rest[:i], ofTasks+plain)
		} else {
			all = z.appendOf(all, rest[:i], plain)
		}
	}
	if len(all) == 0 {
		return z.containerMeanings(name)
	}
	return all
}

// appendOf adds what a name means to the stack that has it.
func (z *Zone) appendOf(all []meaning, stack, name string) []meaning {
	own, _ := z.names.Get(name)
	for _, m := range own {
		if (m.rank == ownService || m.rank == otherService) && strings.ToLower(string(m.by.Stack())) == stack {
			all = append(all, meaning{m.answer, qualified, m.by})
		}
	}
	return all
}

// reachable reports whether the service is on one of the networks.
func reachable(on map[swarm.NetworkID]bool, s swarm.AssignedService) bool {
	for _, a := range s.VIPs {
		if on[a.Network] {
			return true
		}
	}
	attached := func(b swarm.Backend) bool {
		return slices.ContainsFunc(b.Addresses, func(a swarm.Address) bool { return on[a.Network] })
	}
	return slices.ContainsFunc(s.Backends, attached) || slices.ContainsFunc(s.Named, attached) ||
		slices.ContainsFunc(s.Aliases, func(a swarm.Alias) bool { return on[a.Network] })
}

// shared returns the first of the addresses that is on a network of the
// endpoint, by network, and the first of IPv6.
func (z *Zone) shared(c Container, addresses []swarm.Address) []netip.Addr {
	var four, six netip.Addr
	for _, own := range c.ordered() {
		for _, a := range addresses {
			if a.Network != own.Network {
				continue
			}
			if ip, err := netip.ParseAddr(a.IP); err == nil && !four.IsValid() {
				four = ip
			}
			if ip := z.ipv6(a); !six.IsValid() {
				six = ip
			}
		}
	}
	return slices.DeleteFunc([]netip.Addr{four, six}, func(ip netip.Addr) bool { return !ip.IsValid() })
}

// ipv6 returns the IPv6 address that goes with a, or the zero Addr if its network has none.
func (z *Zone) ipv6(a swarm.Address) netip.Addr {
	if six, enabled := z.six[a.Network]; enabled {
		return six.Address(a)
	}
	return netip.Addr{}
}

// owns reports whether the address is on one of the zone's networks.
func (z *Zone) owns(ip netip.Addr) bool {
	return slices.ContainsFunc(z.subnets, func(p netip.Prefix) bool { return p.Contains(ip) })
}

// ResolvConf is a container's /etc/resolv.conf; search is the node's. With
// ndots:0 a service's name is asked as it is before any search domain is tried.
func ResolvConf(own swarm.DNS, search []string) []byte {
	var b strings.Builder
	fmt.Fprintf(&b, "nameserver %s\n", Address)
	if len(own.Search) > 0 {
		search = slices.DeleteFunc(slices.Clone(own.Search), func(domain string) bool { return domain == "." })
	}
	if len(search) > 0 {
		fmt.Fprintf(&b, "search %s\n", strings.Join(search, " "))
	}
	options := own.Options
	if !slices.ContainsFunc(options, func(option string) bool { return strings.HasPrefix(option, "ndots:") }) {
		options = append([]string{"ndots:0"}, options...)
	}
	fmt.Fprintf(&b, "options %s\n", strings.Join(options, " "))
	return []byte(b.String())
}
