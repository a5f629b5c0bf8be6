package swarm

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// AllocatedNetwork is a network as the cluster has it, with what was allocated.
type AllocatedNetwork struct {
	ID        NetworkID      `cbor:"1,keyasint,omitempty"`
	VNI       uint32         `cbor:"2,keyasint,omitempty"` // 4096 <= VNI < 2^24
	Subnet    string         `cbor:"3,keyasint,omitempty"` // CIDR
	Gateway   string         `cbor:"4,keyasint,omitempty"`
	Internal  bool           `cbor:"5,keyasint,omitempty"`
	MTU       int            `cbor:"6,keyasint,omitempty"`
	Range     string         `cbor:"7,keyasint,omitempty"`  // CIDR within Subnet that addresses are given from; empty means all of it
	Reserved  []string       `cbor:"8,keyasint,omitempty"`  // addresses that are never given, sorted
	Shared    *SharedNetwork `cbor:"9,keyasint,omitempty"`  // of a network that belongs to the cluster; nil for a stack's own
	Strict    bool           `cbor:"20,keyasint,omitempty"` // services on it are reached by their Callers alone
	Encrypted bool           `cbor:"21,keyasint,omitempty"` // nothing of it passes between nodes in clear
	IPv6      IPv6           `cbor:"22,keyasint,omitzero"`  // with its Gateway; it never changes
	KnownAs   string         `cbor:"23,keyasint,omitempty"` // of a stack's own: the name by which other stacks find it too

	Plaintext bool `cbor:"600,keyasint,omitempty" json:",omitempty"` // its declaration turns encryption off
	ByDefault bool `cbor:"601,keyasint,omitempty" json:",omitempty"` // it is Encrypted without having asked for that
}

// Encryptable reports whether a network that is not encrypted would be by default.
func (n AllocatedNetwork) Encryptable() bool { return !n.Encrypted && !n.Plaintext && !n.IPv6.Enabled }

// Subnets is what a network has, for people: "10.0.0.0/24, fd12:3456:789a::/64".
func (n AllocatedNetwork) Subnets() string {
	if n.IPv6.Subnet == "" {
		return n.Subnet
	}
	return n.Subnet + ", " + n.IPv6.Subnet
}

// SharedNetwork is what the cluster remembers of a network of its own, which
// stacks name as an external one.
type SharedNetwork struct {
	Source     SourceID          `cbor:"1,keyasint,omitempty"` // whose gitswarm.yaml declares it; empty for one that an operator made
	Attachable bool              `cbor:"2,keyasint,omitempty"`
	Labels     map[string]string `cbor:"3,keyasint,omitempty"`
	Created    time.Time         `cbor:"4,keyasint,omitzero"`
	Leaving    bool              `cbor:"5,keyasint,omitempty"` // its source declares it no more: it goes once nothing uses it
}

// NewNetworkID names a network as its stack writes it: "front" is the stack's
// own, "blog/front" another stack's, "/proxy" the cluster's.
func NewNetworkID(stack StackName, network string) NetworkID {
	if own, ok := strings.CutPrefix(network, "/"); ok {
		return NetworkID(own)
	}
	if strings.Contains(network, "/") {
		return NetworkID(network)
	}
	return NetworkID(string(stack) + "/" + network)
}

// FindNetwork is NewNetworkID among the networks that are there. Tools of
// Compose call what a stack owns STACK_NAME, so an external "web_public" is
// written "web/public"; where the cluster has a network web_public, it is that.
// Docker's names of stacks may have capitals: "/Traefik_default" is a network of
// the stack traefik, unless the cluster has one of that name.
func FindNetwork(stack StackName, network string, there func(NetworkID) bool) NetworkID {
	id := NewNetworkID(stack, network)
	if strings.HasPrefix(network, "/") && !there(id) {
		owner, own, _ := strings.Cut(string(id), "_")
		if lower := NetworkID(strings.ToLower(owner) + "/" + own); own != "" && owner != strings.ToLower(owner) && there(lower) {
			return lower
		}
	}
	if flat := NetworkID(id.Flat()); strings.Contains(network, "/") && there(flat) {
		return flat
	}
	return id
}

// FindNamedNetwork is FindNetwork, and where that finds none, the network of the stack
// that gave its own the name. knownAs returns the id of that one, or "".
func FindNamedNetwork(stack StackName, network string, there func(NetworkID) bool, knownAs func(name string) NetworkID) NetworkID {
	id := FindNetwork(stack, network, there)
	if !strings.Contains(network, "/") || there(id) {
		return id
	}
	return cmp.Or(knownAs(id.Flat()), id)
}

// NetworkKnownAs returns, of these networks, the one to which its stack gave the name, or "".
func NetworkKnownAs(networks iter.Seq[AllocatedNetwork], name string) (found NetworkID) {
	for network := range networks {
		if network.KnownAs == name && name != "" && (found == "" || network.ID < found) {
			found = network.ID
		}
	}
	return found
}

// Flat is the id as tools of Compose write it: STACK_NAME.
func (id NetworkID) Flat() string { return strings.Replace(string(id), "/", "_", 1) }

// CheckNetworkName says why the cluster can't have a network of that name, or
// nil.
func CheckNetworkName(name string) error {
	switch {
	case !isNetworkName(name):
		return fmt.Errorf("network name %.80q: use at most 63 letters, digits, '.', '-' and '_'", name)
	case IsHostNetwork(name):
		return fmt.Errorf("network name %q is reserved for a host network; choose another name, or set `network_mode: host` on the service", name)
	}
	return nil
}

// isNetworkName reports whether a name is a letter or digit and at most 62 of them,
// '.', '-' and '_'.
func isNetworkName(name string) bool {
	other := strings.TrimLeft(name, "._-")
	return name != "" && len(name) <= 63 && len(other) == len(name) && !strings.ContainsFunc(name, func(r rune) bool {
		return !(r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("._-", r))
	})
}

// IsHostNetwork reports whether other engines have a network of that name
// which belongs to each machine.
func IsHostNetwork(name string) bool {
	return name == "host" || name == "none" || name == "bridge" || name == "ingress"
}

// Check says what of a network's addresses can't be, or nil.
func (n Network) Check() error {
	if n.MTU != 0 && (n.MTU < 576 || n.MTU > 65535) {
		return fmt.Errorf("MTU %d is not a number from 576 to 65535", n.MTU)
	}
	if err := n.IPv6.check(); err != nil {
		return err
	}
	switch {
	case slices.ContainsFunc(n.Reserved, func(address string) bool { return strings.Contains(address, ":") }):
		return errors.New("aux_addresses are not supported for IPv6 subnets; remove them")
	case n.IPv6.Enabled && n.Encrypted:
		return errors.New("encrypted networks do not support IPv6; remove enable_ipv6 or the encryption")
	case n.IPv6.Enabled && n.MTU != 0 && n.MTU < leastMTU6:
		return fmt.Errorf("MTU %d is too small for IPv6, which needs %d", n.MTU, leastMTU6)
	}
	return n.checkFour()
}

// leastMTU6 is what each link must carry (RFC 8200 section 5).
const leastMTU6 = 1280

func (n Network) checkFour() error {
	if n.Subnet == "" {
		if n.Range != "" || n.Gateway != "" || len(n.Reserved) > 0 {
			return errors.New("addresses require a subnet; add one such as 10.5.0.0/24")
		}
		return nil
	}
	subnet, err := netip.ParsePrefix(n.Subnet)
	if err != nil || !subnet.Addr().Is4() || subnet != subnet.Masked() || subnet.Bits() > 30 {
		return fmt.Errorf("subnet %s is not an IPv4 subnet of /30 or larger; use one such as 10.5.0.0/24", n.Subnet)
	}
	if n.Range != "" {
		part, err := netip.ParsePrefix(n.Range)
		if err != nil || part != part.Masked() || part.Bits() < subnet.Bits() || !subnet.Contains(part.Addr()) {
			return fmt.Errorf("ip_range %s is not within the subnet %s; use one such as 10.5.0.128/25", n.Range, subnet)
		}
	}
	if n.Gateway != "" && !within(subnet, n.Gateway) {
		return fmt.Errorf("gateway %s is not in the subnet", n.Gateway)
	}
	for _, address := range n.Reserved {
		if !within(subnet, address) {
			return fmt.Errorf("reserved address %s is not in the subnet", address)
		}
	}
	return nil
}

func within(subnet netip.Prefix, text string) bool {
	address, err := netip.ParseAddr(text)
	return err == nil && subnet.Contains(address)
}

// Contains reports whether an IPv4 address is in the network's subnet.
func (n AllocatedNetwork) Contains(address string) bool {
	subnet, err := netip.ParsePrefix(n.Subnet)
	return err == nil && within(subnet, address)
}
