package dns

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// The names in this file are those of Docker's DNS server. They are derived from a zone's other
// names when they are looked up, so that they take no memory.

// containerMeanings resolves the name of a container in Docker Compose, such as "shop-web-1", or in
// Docker Swarm ({{.Task.Name}}), such as "shop_web.1.k3x9q2".
func (z *Zone) containerMeanings(name string) (all []meaning) {
	if strings.Contains(name, "_") && strings.Contains(name, ".") {
		tasks, _ := z.names.Get(swarm.TaskID(name).Hostname())
		all = slices.DeleteFunc(slices.Clone(tasks), func(m meaning) bool { return m.rank != hostname })
	}
	all = append(all, z.joinedMeanings(name)...)
	last := strings.LastIndexByte(name, '-')
	if slot := name[last+1:]; isNumber(slot) {
		for i := range last { // stacks and services may have hyphens in their names
			if name[i] == '-' {
				all = z.appendOf(all, name[:i], name[i+1:last]+"."+slot)
			}
		}
	}
	return all
}

// joinedMeanings resolves {{.Service.Name}}.{{.Task.Slot}}.{{.Task.ID}}, such as
// "shop_web.1.shop-web-1-k3x9q2". In Docker Swarm that equals {{.Task.Name}}. Here {{.Task.ID}} is the
// task's default hostname, so the two differ. A task without a slot has its node's ID in that place.
func (z *Zone) joinedMeanings(name string) (all []meaning) {
	rest, id, _ := strings.CutLast(name, ".")
	service, slot, ok := strings.CutLast(rest, ".")
	if !ok {
		return nil
	}
	// The slot is read from the ID, because a task that shares its slot during an update is assigned without it.
	beforeRandom, _, _ := strings.CutLast(id, "-")
	tasks, _ := z.names.Get(id)
	for _, m := range tasks {
		inService := strings.EqualFold(service, m.by.Name()) || strings.EqualFold(service, string(m.by.Stack())+"_"+m.by.Name())
		inSlot := strings.HasSuffix(beforeRandom, "-"+slot) && isNumber(slot) || strings.EqualFold(slot, string(m.node))
		if m.rank == hostname && inService && inSlot {
			all = append(all, m)
		}
	}
	return all
}

func isNumber(label string) bool { return strings.Trim(label, "0123456789") == "" }

// A suffix selects a network, as in "web.shop_default".
type suffix struct {
	text    string // lower case, with its leading dot
	network swarm.NetworkID
}

func suffixesOf(n swarm.AssignedNetwork) []suffix {
	var all []suffix
	for _, qualified := range []string{n.ID.Flat(), n.KnownAs} {
		if name, _ := swarm.SplitEnvironment(qualified); name != "" {
			all = append(all, suffix{"." + strings.ToLower(name), n.ID})
		}
	}
	return all
}

// findOnNetwork resolves NAME.NETWORK to the addresses that NAME has on that network.
func (z *Zone) findOnNetwork(name string) (found answer, known bool) {
	for _, s := range z.suffixes {
		plain, ok := strings.CutSuffix(name, s.text)
		if !ok {
			continue
		}
		all := slices.Clone(z.meanings(plain))
		if z.self.answer != nil && strings.EqualFold(plain, z.self.by.Name()) {
			all = []meaning{z.self}
		}
		all = slices.DeleteFunc(all, func(m meaning) bool { return len(onNetwork(m.all, s.network)) == 0 })
		if len(all) == 0 {
			continue
		}
		found = z.choose(all)
		found.addresses = nil
		for _, a := range onNetwork(found.all, s.network) {
			four, _ := netip.ParseAddr(a.IP) // an invalid address is deleted below
			found.addresses = append(found.addresses, four, z.six[s.network].Address(a))
		}
		found.addresses = slices.DeleteFunc(found.addresses, func(ip netip.Addr) bool { return !ip.IsValid() })
		slices.SortFunc(found.addresses, netip.Addr.Compare)
		found.addresses = slices.Compact(found.addresses)
		return found, true
	}
	return answer{}, false
}

// onNetwork returns those of the addresses that are on a network. The result may share their memory.
func onNetwork(addresses []swarm.Address, id swarm.NetworkID) []swarm.Address {
	elsewhere := func(a swarm.Address) bool { return a.Network != id }
	if !slices.ContainsFunc(addresses, elsewhere) {
		return addresses
	}
	return slices.DeleteFunc(slices.Clone(addresses), elsewhere)
}
