// Package doctor diagnoses host settings that break container networking, mainly other programs'
// firewall rules, and suggests the commands that fix them. It changes nothing.
package doctor

import (
	"cmp"
	"fmt"
	"net/netip"
	"os/exec"
	"slices"
	"strings"

	"github.com/google/nftables"

	"github.com/gitswarm/gitswarm/nodeagent/network/internal/firewall"
	"github.com/gitswarm/gitswarm/nodeagent/network/nft"
	"github.com/gitswarm/gitswarm/swarm"
)

// Firewall reports the chains of other programs that drop container traffic, and the ports that
// they close. A dataPort of 0 means that the node has no tunnels. Ports with a Target are published.
func Firewall(prefix string, dataPort uint16, ports []swarm.Port) ([]Finding, error) {
	rules, err := firewall.Read()
	var all []Finding
	if len(rules) > 0 {
		h := readHost(prefix, rules)
		all = append(h.containerTraffic(), h.sourceZones()...)
		if dataPort != 0 {
			for _, f := range h.port(swarm.Port{Published: dataPort, Protocol: swarm.UDP}, firewall.Untracked) { // see the chain "guard"
				f.Outage = false // the nodes may fall back to WireGuard; their probes report it if they cannot
				all = append(all, f)
			}
		}
		for _, p := range ports {
			all = append(all, h.port(p, firewall.New)...)
		}
	}
	if rules.Reloading() {
		for i := range all {
			all[i].Outage = false
		}
	}
	if len(all) == 0 {
		all = []Finding{{Name: "firewall", OK: true, Text: "no other program's rules drop container or incoming traffic"}}
	}
	return all, err
}

// host holds the firewall's rules, and the node's state as read from the daemon's own tables.
type host struct {
	rules  firewall.Ruleset
	prefix string

	active      bool     // the node is in a cluster
	gated       bool     // published ports pass the input chains
	unfiltered  []string // except for these, such as "tcp . 8080"
	containers6 bool     // containers use IPv6
	nodes6      bool     // the nodes reach each other over IPv6
	meshInZones bool     // firewalld sees the client's address in connections that the routing mesh brings
}

func readHost(prefix string, rules firewall.Ruleset) host {
	var conn nftables.Conn
	table := func(family nftables.TableFamily) *nftables.Table {
		return &nftables.Table{Name: "gitswarm_" + prefix, Family: family}
	}
	has := func(family nftables.TableFamily, chain string) bool {
		_, err := conn.ListChain(table(family), chain) // the library does not wrap ENOENT
		return err == nil
	}
	h := host{
		rules: rules, prefix: prefix, active: has(nftables.TableFamilyIPv4, "forward"), gated: has(nftables.TableFamilyIPv4, "gate"),
		containers6: has(nftables.TableFamilyIPv6, "forward") && readProc("net/ipv6/conf/all/forwarding") == "1",
		nodes6:      has(nftables.TableFamilyIPv6, "guard"),
	}
	h.meshInZones = h.gated && has(nftables.TableFamilyIPv4, "toward") && !has(nftables.TableFamilyIPv4, "gate_mesh")
	elements, _ := conn.GetSetElements(&nftables.Set{Table: table(nftables.TableFamilyIPv4), Name: "unfiltered"}) // missing unless gated
	for _, e := range elements {
		if port, err := nft.Decode([]string{nft.TypeProto, nft.TypePort}, e.Key); err == nil {
			h.unfiltered = append(h.unfiltered, port)
		}
	}
	return h
}

// containerTraffic examines the chains that packets from and to containers traverse.
func (h host) containerTraffic() (all []Finding) {
	for _, c := range h.rules {
		ipv6 := c.Family == nftables.TableFamilyIPv6
		if c.Hook == firewall.Input || !c.Closed() || ipv6 && !h.containers6 {
			continue
		}
		bridge := h.prefix + "b0"
		packets := []firewall.Packet{{In: bridge}, {Out: bridge, State: firewall.Established}}
		if c.Hook == firewall.Output {
			packets = []firewall.Packet{{Out: bridge}}
		}
		dropped := slices.ContainsFunc(packets, func(p firewall.Packet) bool {
			p.IPv6, p.Prefix, p.Protocol, p.Port = ipv6, h.prefix, nft.Protocols["tcp"], 443
			return !c.Evaluate(p).Accepted()
		})
		switch {
		case !dropped || c.Managed() && c.Admits(h.prefix): // any remaining drops are intentional
		case c.Managed() && !h.active:
			all = append(all, Finding{Name: chainName(c), OK: true,
				Text: "drops container traffic; the daemon adds rules to accept it while this host is in a cluster"})
		default:
			f := Finding{Name: chainName(c), Remedy: h.forwardRemedy(c),
				Text: owner(c) + " drops unmatched packets, including container traffic"}
			if c.Hook == firewall.Forward {
				f.Code, f.Outage = CodeForwardDropped, !c.Managed() // the daemon repairs a managed chain
			}
			all = append(all, f)
		}
	}
	return all
}

// sourceZones reports a firewalld zone that rejects its clients' connections from the routing mesh. A node
// hides those clients from firewalld, unless its kernel refuses header writes.
func (h host) sourceZones() []Finding {
	for _, c := range h.rules {
		if !h.meshInZones || !c.Firewalld() || c.Hook != firewall.Forward || c.Family == nftables.TableFamilyIPv6 && !h.containers6 {
			continue
		}
		p := firewall.Packet{
			IPv6: c.Family == nftables.TableFamilyIPv6, In: h.prefix + "mesh", Out: h.prefix + "b0", Prefix: h.prefix,
			Protocol: nft.Protocols["tcp"], Port: 443,
		}
		for _, chain := range c.Evaluate(p).Chains {
			zone, _ := strings.CutPrefix(chain, "filter_FWD_")
			if zone == chain || strings.Contains(zone, "_") || slices.Contains([]string{"trusted", "block", "drop"}, zone) || !c.Admits(h.prefix) {
				continue
			}
			return []Finding{{
				Name: chainName(c), Code: CodeForwardDropped, Outage: true,
				Text:   "in an unprivileged container, the sources of firewalld's zone " + zone + " cannot reach this node's replicas through other nodes",
				Remedy: "replace the zone's sources with rich rules, or run the node in a VM",
			}}
		}
	}
	return nil
}

// port returns at most one finding about a port.
func (h host) port(p swarm.Port, state firewall.State) []Finding {
	address, _ := netip.ParseAddr(p.Address) // invalid for all addresses
	if address.IsLoopback() || p.Published == 0 {
		return nil
	}
	public := p.Target != 0 || p.Published == 80 || p.Published == 443
	allAddresses := !address.IsValid() || address.IsUnspecified()
	onlyIPv6 := address.Is6() && !allAddresses || !public && h.nodes6
	alsoIPv6 := public && h.containers6 && allAddresses
	f, closed := h.closed(p, state, public, onlyIPv6)
	if !closed && alsoIPv6 {
		f, closed = h.closed(p, state, public, true)
		f.Text, f.Outage = f.Text+" over IPv6", false
	}

	direct := h.bypassesInput(p)
	switch {
	case direct && !h.rules.Forwards(h.prefix, p):
		return []Finding{{Name: "firewall", Code: CodePortClosed, Port: p, Outage: true, Remedy: "modprobe -a nft_dup_ipv4 nft_dup_ipv6 && systemctl restart gitswarm",
			Text: "the firewall does not forward " + portName(p) + " to containers, and the kernel cannot apply its input rules instead"}}
	case direct && closed && h.gated:
		f.Code, f.Outage = CodePortUnfiltered, false
		f.Text = portName(p) + " bypasses the firewall's input rules, because it did so before an upgrade or under Docker"
	case direct && closed:
		f.Code, f.Outage = CodePortUnfiltered, false
		f.Text = portName(p) + " bypasses the firewall's input rules, because the kernel lacks the modules nft_dup_ipv4 and nft_dup_ipv6"
	case !closed:
		return nil
	}
	return []Finding{f}
}

// bypassesInput reports whether a port is redirected to containers without traversing the input chains.
func (h host) bypassesInput(p swarm.Port) bool {
	redirected := h.active && p.Target != 0 && !p.ProxyHeader
	unfiltered := slices.Contains(h.unfiltered, fmt.Sprintf("%s . %d", cmp.Or(p.Protocol, swarm.TCP), p.Published))
	return redirected && (!h.gated || unfiltered)
}

// closed examines the input chains of one address family. A rule that accepts some sources on all
// ports is sufficient between nodes. A public port must accept any source, or have a rule of its own.
func (h host) closed(p swarm.Port, state firewall.State, public, ipv6 bool) (f Finding, closed bool) {
	anyone := firewall.Connection(h.prefix, p, ipv6)
	anyone.State = state
	internet := anyone.FromInternet()
	var remedies []string
	for _, c := range h.rules.At(firewall.Input, ipv6) {
		switch {
		case !c.Evaluate(anyone).Accepted():
			f = Finding{Name: chainName(c), Outage: true, Text: owner(c) + " blocks incoming traffic to " + portName(p)}
		case !public || c.Evaluate(internet).Accepted() || c.NamesPort(anyone):
			continue
		case !f.Outage:
			f = Finding{Name: chainName(c), Text: owner(c) + " blocks incoming traffic to " + portName(p) + " from the internet"}
		}
		remedies = append(remedies, inputRemedy(c, p, internet))
	}
	f.Code, f.Port, f.Remedy = CodePortClosed, p, strings.Join(remedies, " && ")
	return f, len(remedies) > 0
}

func portName(p swarm.Port) string {
	return fmt.Sprintf("%d/%s", p.Published, cmp.Or(p.Protocol, swarm.TCP))
}

func chainName(c firewall.Chain) string { return fmt.Sprintf("%s chain %s", c.Hook, c) }

func owner(c firewall.Chain) string {
	switch {
	case c.Firewalld():
		return "firewalld"
	case c.Ufw():
		return "ufw"
	}
	return "the host's firewall"
}

// inputRemedy returns the command that opens a port, for the program that manages the chain.
func inputRemedy(c firewall.Chain, p swarm.Port, internet firewall.Packet) string {
	protocol := cmp.Or(p.Protocol, swarm.TCP)
	switch {
	case c.Firewalld():
		return fmt.Sprintf("firewall-cmd --permanent%s --add-port=%s && firewall-cmd --reload", zoneOption(c, internet), portName(p))
	case c.Ufw():
		return "ufw allow " + portName(p)
	case c.Iptables() == "":
		return fmt.Sprintf("nft insert rule %s %s dport %d accept", c, protocol, p.Published)
	}
	command := fmt.Sprintf("%s -I INPUT -p %s --dport %d -j ACCEPT", c.Iptables(), protocol, p.Published)
	if _, err := exec.LookPath("netfilter-persistent"); err == nil {
		command += " && netfilter-persistent save"
	}
	return command
}

// zoneOption selects the firewalld zone of the default route's interface, if that is known.
func zoneOption(c firewall.Chain, internet firewall.Packet) string {
	for _, chain := range c.Evaluate(internet).Chains {
		if zone, is := strings.CutPrefix(chain, "filter_IN_"); is && internet.In != "" && !strings.HasPrefix(zone, "policy_") {
			return " --zone=" + zone
		}
	}
	return ""
}

func (h host) forwardRemedy(c firewall.Chain) string {
	if c.Firewalld() {
		return fmt.Sprintf("firewall-cmd --permanent --zone=trusted --add-interface=%s+ && firewall-cmd --reload", h.prefix)
	}
	in, out := fmt.Sprintf(`nft insert rule %s iifname '"%s*"' accept`, c, h.prefix), fmt.Sprintf(`nft insert rule %s oifname '"%s*"' accept`, c, h.prefix)
	if program := c.Iptables(); program != "" {
		in, out = fmt.Sprintf("%s -I %s -i %s+ -j ACCEPT", program, c.Name, h.prefix), fmt.Sprintf("%s -I %s -o %s+ -j ACCEPT", program, c.Name, h.prefix)
	}
	if c.Hook == firewall.Output {
		return out
	}
	return in + " && " + out
}
