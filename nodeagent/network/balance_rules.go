package network

import (
	"fmt"
	"maps"
	"slices"

	"github.com/gitswarm/gitswarm/nodeagent/network/dns"
	"github.com/gitswarm/gitswarm/nodeagent/network/nft"
	"github.com/gitswarm/gitswarm/swarm"
)

// spread is a container's table, and what it was made of: the next one is made
// of it by the services that changed. Containers on the same networks share one.
type spread struct {
	table    *table
	services []swarm.AssignedService // by ID
	uses     map[string]int          // how many fronts lead to each chain
	tangled  bool                    // two services claim an address: nobody knows what is left if one goes
}

// next computes the spread that takes the place of b, for an endpoint on the
// same networks. The services are sorted by ID.
func (b *spread) next(f family, e Endpoint, services []swarm.AssignedService, plans map[swarm.NetworkID]plan, t *dns.Changes) *spread {
	if b.table == nil || b.tangled {
		return newSpread(f, e, services, plans)
	}
	gone, come := t.Of(b.services, services)
	reachable := func(s swarm.AssignedService) bool {
		return slices.ContainsFunc(s.VIPs, func(vip swarm.Address) bool { return onNetwork(e, vip.Network) })
	}
	if !slices.ContainsFunc(gone, reachable) && !slices.ContainsFunc(come, reachable) {
		b.services = services
		return b
	}

	made := &spread{table: b.table.clone(), services: services, uses: maps.Clone(b.uses)}
	for _, s := range gone {
		for _, l := range balanceRulesOf(f, e, s, plans) {
			made.remove(l)
		}
	}
	for _, s := range come {
		for _, l := range balanceRulesOf(f, e, s, plans) {
			made.add(l)
		}
	}
	if made.tangled {
		return newSpread(f, e, services, plans)
	}
	return made
}

func newSpread(f family, e Endpoint, services []swarm.AssignedService, plans map[swarm.NetworkID]plan) *spread {
	b := &spread{table: innerTable(f, e), services: services, uses: map[string]int{}}
	for _, s := range services {
		for _, l := range balanceRulesOf(f, e, s, plans) {
			b.add(l)
		}
	}
	return b
}

func (b *spread) add(l balanceRule) {
	vips, empty := b.table.Sets["vips"], b.table.Sets["empty"]
	_, full := vips.Elements.Get(l.front)
	_, void := empty.Elements.Get(l.front)
	b.tangled = b.tangled || full || void
	if len(l.targets) == 0 {
		empty.Elements.Set(l.front, "")
		return
	}
	share(b.table, vips, b.table.Sets["tasks"], l)
	b.uses[l.chain()]++
}

func (b *spread) remove(l balanceRule) {
	if len(l.targets) == 0 {
		b.table.Sets["empty"].Elements.Remove(l.front)
		return
	}
	b.table.Sets["vips"].Elements.Remove(l.front)
	for i := range l.targets {
		b.table.Sets["tasks"].Elements.Remove(l.backend(i))
	}
	if b.uses[l.chain()]--; b.uses[l.chain()] == 0 {
		delete(b.uses, l.chain())
		delete(b.table.Chains, l.chain())
	}
}

// balanceRulesOf lists a service's virtual addresses of a family on the endpoint's
// networks, with their backends there.
func balanceRulesOf(f family, e Endpoint, s swarm.AssignedService, plans map[swarm.NetworkID]plan) []balanceRule {
	var all []balanceRule
	for _, vip := range s.VIPs {
		if s.Mode == swarm.DNSRR || !onNetwork(e, vip.Network) {
			continue
		}
		front := f.at(vip, plans)
		if front == "" {
			continue
		}
		var targets []string
		for _, b := range s.Backends {
			targets = f.appendOn(targets, vip.Network, b.Addresses, plans)
		}
		all = append(all, balanceRule{f, "n", front, targets, false, []field{f.daddr()}})
	}
	return all
}

// balanceRule is a front and its backends.
type balanceRule struct {
	family  family
	chains  string // prefix of the names of chains
	front   string // element of the map of fronts
	targets []string
	port    bool // targets name a port too
	fields  []field
}

// sharedCounters is how many counters the fronts of equal K share. With one, a client
// that asks two services in turn would always meet the same backend of each.
const sharedCounters = 64

// chain is the name of the one that spreads the front over its backends.
func (l balanceRule) chain() string {
	return fmt.Sprintf("%s%d-%d", l.chains, len(l.targets), counterOf(l.front))
}

// backend is the element of the i-th backend.
func (l balanceRule) backend(i int) string { return l.front + " . " + nft.Mark(i) }

// share spreads a front over its backends.
func share(t *table, fronts, backends set, l balanceRule) {
	name := l.chain()
	if _, ok := t.Chains[name]; !ok {
		into := map[string]string{"n": "tasks", "p": "backends", "a": "backends_at"}[l.chains]
		t.Chains[name] = chain{Rules: []rule{newRule(l.family.dnat(into, l.port, append(l.fields, turn(len(l.targets)))...))}}
	}
	fronts.Elements.Set(l.front, "goto "+name)
	for i, target := range l.targets {
		backends.Elements.Set(l.backend(i), target)
	}
}

func counterOf(front string) uint32 { return fnv32(front) % sharedCounters }

// fnv32 is FNV-1a, which is stable over builds.
func fnv32(text string) uint32 {
	h := uint32(2166136261)
	for i := range len(text) {
		h = (h ^ uint32(text[i])) * 16777619
	}
	return h
}
