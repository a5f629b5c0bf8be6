package previews

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/util/prose"
	"github.com/gitswarm/gitswarm/swarm"
)

// A networkCopy is a preview's private copy of a production network. One of the stacks on it owns
// it, so it is removed with the preview. The other stacks join it as an external network.
type networkCopy struct {
	original swarm.NetworkID
	spec     swarm.Network
	users    []networkUser // at most one per stack
	owner    networkUser
}

// A networkUser is one stack's declaration of a network.
type networkUser struct {
	stack    swarm.StackName
	declared string // name in the loaded stack
	private  string // name of the copy if this stack owns it
}

func (u networkUser) id() swarm.NetworkID { return swarm.NewNetworkID(u.stack, u.private) }

// isolateNetworks replaces the stack's networks with the preview's copies. It also clears static
// subnets and addresses, which would conflict with production. The allocator assigns new ones.
func (b *builder) isolateNetworks() {
	copies := b.networkCopies()
	b.chooseOwners(copies)
	isolated, renamed := []swarm.Network{}, map[string]string{}
	for _, c := range copies {
		at := slices.IndexFunc(c.users, func(u networkUser) bool { return u.stack == b.Stack.Name })
		if at < 0 {
			continue
		}
		network := swarm.Network{Name: string(c.owner.id()), External: true}
		if spec := c.spec; c.owner == c.users[at] {
			network = swarm.Network{
				Name: c.owner.private, Internal: spec.Internal, Attachable: spec.Attachable, MTU: spec.MTU, Labels: spec.Labels,
				Strict: spec.Strict, Encrypted: spec.Encrypted, Plaintext: spec.Plaintext, IPv6: swarm.IPv6{Enabled: spec.IPv6.Enabled},
			}
		}
		b.checkNetwork(c, c.users[at])
		isolated, renamed[c.users[at].declared] = append(isolated, network), network.Name
	}
	slices.SortFunc(isolated, func(a, b swarm.Network) int { return cmp.Compare(a.Name, b.Name) })
	b.Stack.Networks = isolated
	for i := range b.Stack.Services {
		task := &b.Stack.Services[i].Task
		task.Networks = slices.Clone(task.Networks)
		for j := range task.Networks {
			attachment := &task.Networks[j]
			attachment.Network, attachment.Address, attachment.Address6 = cmp.Or(renamed[attachment.Network], attachment.Network), "", ""
		}
		slices.SortFunc(task.Networks, func(a, b swarm.Attachment) int { return cmp.Compare(a.Network, b.Network) })
	}
}

// networkCopies groups the networks of all stacks by the production network that they refer to.
func (b *builder) networkCopies() (copies []*networkCopy) {
	specs, byName := b.productionNetworks()
	exists := func(id swarm.NetworkID) bool { _, ok := specs[id]; return ok }
	byID := map[swarm.NetworkID]*networkCopy{}
	for _, stack := range b.members {
		private := privateNames(stack.Networks)
		for _, network := range stack.Networks {
			id := swarm.FindNamedNetwork(b.productionName(stack.Name), network.Name, exists,
				func(name string) swarm.NetworkID { return byName[name] })
			c := byID[id]
			if c == nil || slices.ContainsFunc(c.users, func(u networkUser) bool { return u.stack == stack.Name }) {
				c = &networkCopy{original: id, spec: specs[id]}
				copies, byID[id] = append(copies, c), cmp.Or(byID[id], c)
			}
			at := len(c.users)
			if !network.External {
				at = 0 // the preferred owner
			}
			c.users = slices.Insert(c.users, at, networkUser{stack.Name, network.Name, private[network.Name]})
		}
	}
	return copies
}

// productionNetworks returns the networks that production would have after the merge, and the
// other names under which stacks find them.
func (b *builder) productionNetworks() (map[swarm.NetworkID]swarm.Network, map[string]swarm.NetworkID) {
	specs, byName := map[swarm.NetworkID]swarm.Network{}, map[string]swarm.NetworkID{}
	for _, n := range b.Topology.Networks {
		specs[n.ID] = swarm.Network{Internal: n.Internal, Strict: n.Strict, Encrypted: n.Encrypted && !n.ByDefault, Plaintext: n.Plaintext, MTU: n.MTU}
		byName[n.KnownAs] = n.ID
	}
	for _, stack := range b.members {
		for _, n := range stack.Networks {
			if id := swarm.NewNetworkID(b.productionName(stack.Name), n.Name); !n.External {
				specs[id], byName[n.KnownAs], byName[id.Flat()] = n, id, id
			}
		}
	}
	return specs, byName
}

// privateNames maps each of a stack's networks to a name under which the stack can own it.
func privateNames(networks []swarm.Network) map[string]string {
	names, taken := map[string]string{}, map[string]bool{}
	for _, network := range networks {
		taken[network.Name] = !network.External
	}
	for _, network := range networks {
		name := network.Name
		if network.External {
			name, _ = swarm.SplitEnvironment(name)
			for name = name[strings.LastIndexByte(name, '/')+1:]; taken[name]; {
				name += "-shared"
			}
		}
		names[network.Name], taken[name] = name, true
	}
	return names
}

// chooseOwners sets the owner of each copy. A copy that exists keeps its owner. A stack does not
// start until its external networks exist, so a new copy goes to a stack that does not wait for any
// other stack on it. That keeps the waits free of cycles, and so there always is such a stack.
func (b *builder) chooseOwners(copies []*networkCopy) {
	order := b.startOrder()
	for _, c := range copies {
		if at := slices.IndexFunc(c.users, b.ownsCopy); at >= 0 {
			c.owner = c.users[at]
			continue
		}
		updated := slices.DeleteFunc(slices.Clone(c.users), b.isKept)
		at := slices.IndexFunc(updated, func(u networkUser) bool {
			return !slices.ContainsFunc(updated, func(other networkUser) bool { return order[u.stack][other.stack] })
		})
		if at < 0 {
			continue // only kept stacks are on it
		}
		c.owner = updated[at]
		for _, u := range updated {
			order.add(u.stack, c.owner.stack)
		}
	}
}

func (b *builder) ownsCopy(u networkUser) bool {
	id := u.id()
	return slices.ContainsFunc(b.Topology.Networks, func(n swarm.AllocatedNetwork) bool { return n.ID == id })
}

func (b *builder) isKept(u networkUser) bool { return slices.Contains(b.Topology.Kept, u.stack) }

// maxListedStacks limits the stacks that one warning names.
const maxListedStacks = 5

// checkNetwork warns about stacks that are missing from a copy, and rejects a reference to the copy
// that the cluster would resolve to a production network.
func (b *builder) checkNetwork(c *networkCopy, self networkUser) {
	at := slices.IndexFunc(b.Stack.Services, func(s swarm.Service) bool {
		return slices.ContainsFunc(s.Task.Networks, func(a swarm.Attachment) bool { return a.Network == self.declared })
	})
	if at < 0 {
		return
	}
	service, flat := b.Stack.Services[at].Name, c.owner.id().Flat()
	shadows := func(n swarm.AllocatedNetwork) bool { return string(n.ID) == flat || n.KnownAs == flat }
	if self != c.owner && slices.ContainsFunc(b.Topology.Networks, shadows) {
		b.reject(service, "networks", fmt.Sprintf("network %s would be named %s, which production uses; choose another preview name",
			c.original.Flat(), flat))
	}
	missing := b.Topology.Absent[c.original]
	for _, u := range c.users {
		if b.isKept(u) && u != c.owner && (b.ownsCopy(u) || !b.ownsCopy(c.owner)) {
			missing = sortedSet(missing, string(b.productionName(u.stack)))
		}
	}
	if len(missing) > 0 {
		b.warn(service, "networks", fmt.Sprintf("cannot reach %s, because the preview has its own copy of network %s; "+
			"if the preview needs a stack, list it under after: in gitswarm.yaml, or with --stack", prose.CommaList(missing, maxListedStacks), c.original.Flat()))
	}
}
