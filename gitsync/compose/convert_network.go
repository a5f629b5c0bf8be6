package compose

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/gitswarm/gitswarm/internal/util/boolean"
	"github.com/gitswarm/gitswarm/swarm"
)

func (c *conversion) networks() []swarm.Network {
	var list []swarm.Network
	for _, key := range slices.Sorted(maps.Keys(c.used)) {
		from := c.model.Networks[key]
		network := swarm.Network{
			Name: c.networkName(key), Internal: from.Internal, Attachable: from.Attachable,
			External: bool(from.External), Labels: labels(from.Labels), Encrypted: c.encrypted(key, from),
		}
		network.Plaintext = !network.External && boolean.IsFalse(c.extension("networks."+key+".x-gitswarm", from.Extensions).text("encrypt"))
		c.checkExternalName("networks."+key, strings.TrimPrefix(network.Name, "/"), network.External)
		if network.External && swarm.IsHostNetwork(strings.TrimPrefix(network.Name, "/")) {
			c.refuse(c.classes.at("networks."+key), "networks."+key, "", "%s is a built-in network local to each node; set network_mode: host (or none) on the service", network.Name[1:])
		}
		network.KnownAs = c.sharedName("networks", key, from.Name, network.External)
		if network.External {
			network.Internal, network.Attachable, network.Labels = false, false, nil
			c.warnIgnored("networks."+key, "an external network keeps the settings it was created with", "driver", "driver_opts", "enable_ipv4", "enable_ipv6", "internal", "labels")
		}
		network.Strict = c.strict(key, from)
		c.ipam(key, &network, from)
		list = append(list, network)
	}
	slices.SortFunc(list, func(a, b swarm.Network) int { return cmp.Compare(a.Name, b.Name) })
	for i := 1; i < len(list); i++ {
		if list[i].Name == list[i-1].Name {
			c.refuse(c.classes.at("networks."+list[i].Name), "networks."+list[i].Name, "", "two networks are named %s; rename the one this stack defines", list[i].Name)
		}
	}
	return list
}

// encrypted reads both ways to ask for it: Docker Swarm's, where the key counts
// and not its value, and gitswarm's own.
func (c *conversion) encrypted(key string, from types.NetworkConfig) bool {
	rule := "networks." + key + ".driver_opts.encrypted"
	own := c.extension("networks."+key+".x-gitswarm", from.Extensions).text("encrypt")
	option, asked := from.DriverOpts["encrypted"]
	switch {
	case asked && (boolean.IsFalse(own) || boolean.IsFalse(option)):
		c.refuse(c.classes.at(rule), rule, "", "enables encryption regardless of its value; set it to \"\", or replace it with x-gitswarm: {encrypt: false} to allow plaintext traffic between nodes")
	case (asked || boolean.IsTrue(own)) && bool(from.External):
		rule = "networks." + key
		c.refuse(c.classes.at(rule), rule, "", "%s", saidElsewhere("encrypted", "encrypt: true"))
	case asked && option != "" && option != "true":
		c.warn(c.classes.at(rule), rule, "", "treated as \"true\": this key enables encryption regardless of its value")
	}
	return asked || boolean.IsTrue(own)
}

// saidElsewhere says where to write what an external network is.
func saidElsewhere(what, key string) string {
	return fmt.Sprintf("whether an external network is %s is set where it is created: in the Compose file of the stack that owns it, in gitswarm.yaml (%s), or with `gitswarm network create --%[1]s`", what, key)
}

// networkName is how a stack calls a network: its own by the key, another
// stack's STACK/NETWORK, the cluster's /NETWORK. Whether a name with an
// underscore is the one or the other, the cluster knows: see swarm.FindNetwork.
func (c *conversion) networkName(key string) string {
	from := c.model.Networks[key]
	if !bool(from.External) {
		return key
	}
	name := qualifiedName(cmp.Or(from.Name, key))
	if !strings.Contains(name, "/") {
		name = "/" + name
	}
	return name
}

func (c *conversion) ipam(key string, network *swarm.Network, from types.NetworkConfig) {
	rule := "networks." + key + ".ipam"
	if network.External {
		if len(from.Ipam.Config) > 0 {
			c.warn(c.classes.at(rule), rule, "", "has no effect: an external network keeps the addresses it was created with")
		}
		return
	}
	network.IPv6.Enabled = from.EnableIPv6 != nil && *from.EnableIPv6
	seen := map[bool]bool{}
	for _, pool := range from.Ipam.Config {
		six := isSix(pool)
		if six && !network.IPv6.Enabled {
			c.warn(c.classes.at(rule), rule, "", "the IPv6 subnet has no effect: IPv6 is disabled on this network; set enable_ipv6: true to use it")
			continue
		}
		if seen[six] {
			c.refuse(c.classes.at(rule), rule, "", "a network can have only one IPv4 subnet and, if IPv6 is enabled, one IPv6 subnet; remove the others")
			return
		}
		seen[six] = true
		network.Reserved = slices.AppendSeq(network.Reserved, maps.Values(pool.AuxiliaryAddresses))
		if six {
			network.IPv6.Subnet, network.IPv6.Gateway, network.IPv6.Range = pool.Subnet, plainSix(pool.Gateway), pool.IPRange
			continue
		}
		network.Subnet, network.Gateway, network.Range = pool.Subnet, pool.Gateway, pool.IPRange
	}
	slices.Sort(network.Reserved)
	network.Reserved = slices.Compact(network.Reserved)
	if err := network.Check(); err != nil {
		if len(from.Ipam.Config) == 0 || network.Encrypted {
			rule = "networks." + key + ".enable_ipv6"
		}
		c.refuse(c.classes.at(rule), rule, "", "%v", err)
		return
	}
	if text, ok := from.DriverOpts["com.docker.network.driver.mtu"]; ok {
		rule = "networks." + key + ".driver_opts"
		mtu, err := strconv.Atoi(text)
		if err != nil || mtu < 576 || mtu > 65535 {
			c.refuse(c.classes.at(rule), rule, "", "invalid MTU %q; must be between 576 and 65535", text)
		}
		network.MTU = mtu
		if err := network.Check(); err != nil && network.IPv6.Enabled {
			c.refuse(c.classes.at(rule), rule, "", "%v", err)
		}
	}
}

// isSix reports whether the subnet is one of IPv6.
func isSix(pool *types.IPAMPool) bool {
	subnet, err := netip.ParsePrefix(pool.Subnet)
	return err == nil && subnet.Addr().Is6()
}

// plainSix is an address as this program writes it: "fd00:0::1" is "fd00::1".
func plainSix(text string) string {
	if ip, err := netip.ParseAddr(text); err == nil {
		return ip.String()
	}
	return text
}

// fixed refuses addresses that a service can't have for itself. Whether somebody
// else has them, the cluster knows.
func (c *conversion) fixed(service *swarm.Service, from types.ServiceConfig) {
	for _, key := range slices.Sorted(maps.Keys(from.Networks)) {
		config := from.Networks[key]
		if config == nil {
			continue
		}
		if service.Mode.PerNode() || service.Replicas > 1 {
			c.notFixed(service, key, *config)
			continue
		}
		c.fixedAddress(*service, key, "ipv4_address", config.Ipv4Address)
		if config.Ipv6Address != "" && c.disablesIPv6(key) {
			c.warnKey(service.Name, "networks."+key+".ipv6_address", "has no effect: IPv6 is disabled on this network; set enable_ipv6: true to use it")
			c.attachment(service, key, func(on *swarm.Attachment) { on.Address6 = "" })
			continue
		}
		c.fixedAddress(*service, key, "ipv6_address", config.Ipv6Address)
		if config.Ipv6Address != "" && config.Ipv4Address == "" {
			c.refuseKey(service.Name, "networks."+key+".ipv6_address", "a static IPv6 address requires a static IPv4 address; set ipv4_address too")
		}
	}
}

// notFixed leaves out an address that several replicas would have. Docker Swarm gives a
// service none of those that its file fixes, so there are files that run with it.
func (c *conversion) notFixed(service *swarm.Service, network string, config types.ServiceNetworkConfig) {
	for _, given := range [][2]string{{"ipv4_address", config.Ipv4Address}, {"ipv6_address", config.Ipv6Address}} {
		if given[1] != "" {
			c.warnKey(service.Name, "networks."+network+"."+given[0], "has no effect: multiple replicas cannot share a static address; use the service name instead")
		}
	}
	c.attachment(service, network, func(on *swarm.Attachment) { on.Address, on.Address6 = "", "" })
}

// attachment changes how a service is attached to a network.
func (c *conversion) attachment(service *swarm.Service, network string, change func(*swarm.Attachment)) {
	for i := range service.Task.Networks {
		if on := &service.Task.Networks[i]; on.Network == c.networkName(network) {
			change(on)
		}
	}
}

// disablesIPv6 reports whether a network declares an IPv6 subnet and does not enable IPv6.
func (c *conversion) disablesIPv6(key string) bool {
	from := c.model.Networks[key]
	enabled := from.EnableIPv6 != nil && *from.EnableIPv6
	return !bool(from.External) && !enabled && slices.ContainsFunc(from.Ipam.Config, isSix)
}

func (c *conversion) fixedAddress(service swarm.Service, network, which, text string) {
	if text == "" {
		return
	}
	rule, six := "networks."+network+"."+which, which == "ipv6_address"
	address, err := netip.ParseAddr(text)
	subnet, known := c.subnet(network, six)
	startsFirst := service.Update.Order == swarm.StartFirst || service.Rollback.Order == swarm.StartFirst
	family, example := "IPv4", "10.5.0.0/24"
	if six {
		family, example = "IPv6", "fd12:3456:789a:1::/64"
	}
	switch {
	case err != nil || address.Is4() == six || address.Zone() != "":
		c.refuseKey(service.Name, rule, "%q is not an %s address", text, family)
	case startsFirst:
		c.refuseKey(service.Name, rule, "two tasks cannot use a static address at the same time; set order: stop-first in update_config and rollback_config")
	case !known:
		c.refuseKey(service.Name, rule, "a static address requires a fixed subnet, but this network's subnet is allocated on creation; add ipam: {config: [{subnet: %s}]} to the network", example)
	case subnet.IsValid() && !subnet.Contains(address):
		c.refuseKey(service.Name, rule, "%s is not in the network's subnet %s", address, subnet)
	}
}

// subnet is what a network's file says of it, of one family. That of an external
// one is known, but not here.
func (c *conversion) subnet(key string, six bool) (subnet netip.Prefix, known bool) {
	from := c.model.Networks[key]
	if bool(from.External) {
		return subnet, true
	}
	for _, pool := range from.Ipam.Config {
		if subnet, err := netip.ParsePrefix(pool.Subnet); err == nil && subnet.Addr().Is6() == six {
			return subnet, true
		}
	}
	return subnet, false
}
