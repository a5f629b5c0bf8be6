package network

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/network/namespace"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestMarksLeaveTailscalesBitsAlone(t *testing.T) {
	for i := range 1000 {
		n := names{fmt.Sprint("p", i)}
		if mark := n.mark(); mark == 0 || mark&^markBits != 0 || mark&0xff0000 != 0 {
			t.Fatalf("prefix %s has the mark %#x", n.prefix, mark)
		}
	}
}

// Tailscale sends everything for its peers to table 52, at priority 5270.
func TestMeshRepliesPassTailscalesRoutingRule(t *testing.T) {
	t.Parallel()
	m := newDualStackShop(t)
	for _, l := range m.hosts {
		l.run("host", "sh", "-ec", fmt.Sprintf(`ip route add %s dev eth0 table 52; ip rule add pref 5270 lookup 52
			ip -6 route add %s dev eth0 table 52; ip -6 rule add pref 5270 lookup 52`, outsideClient, outsideClient6))
	}
	answerOnEveryNode(t, m)
}

// Tailscale drops packets from tailnet addresses that arrive on another interface, as those inside
// the WireGuard links do. Here eth0 is the tailnet.
func TestEncryptedMeshPassesTailscalesInputChain(t *testing.T) {
	t.Parallel()
	m := newShopCluster(t, true)
	for _, l := range m.hosts {
		l.install(realFirewall{program: "iptables-nft", enable: `iptables-nft -N ts-input; iptables-nft -I INPUT -j ts-input
			iptables-nft -A ts-input -i lo -j ACCEPT; iptables-nft -A ts-input ! -i eth0 -s 10.99.0.0/24 -j DROP`})
		l.followFirewall()
	}
	for i := range m.hosts {
		m.wantOpen("tcp", hostAt(i)+":8080")
	}
}

func TestUpgradeKeepsMeshConnectionsWithOldMarks(t *testing.T) {
	t.Parallel()
	m := newShopCluster(t, false)
	replica := m.hosts[1]
	m.config.Services[0].Backends = m.config.Services[0].Backends[1:2]
	m.config.Services[0].Ports = []swarm.Port{{Target: 81, Published: 8080, Protocol: swarm.UDP}}
	m.settle()
	var server net.PacketConn
	check(t, namespace.Enter(replica.path(web(2)), func() (err error) {
		server, err = net.ListenPacket("udp", ":81")
		return err
	}))
	defer server.Close()

	// Give the replica's node the routing rules and marks of an earlier release.
	n, script := replica.network.names, "nft flush chain ip gitswarm_gs returned\n"
	for p, table := range replica.network.want.host.Rules {
		script += fmt.Sprintf("ip rule del pref %d fwmark %d; ip rule add pref %d fwmark %d lookup %[4]d\n", rulePriority, p.Mark, oldRulePriority, table)
	}
	script += fmt.Sprintf(`nft add rule ip gitswarm_gs returned iifname gsmesh meta mark set 0 ct mark set ct mark and 0xffff xor %d
		nft add rule ip gitswarm_gs returned ct direction reply meta mark set ct mark`, n.routeTable())
	replica.network.Close()
	replica.run("host", "sh", "-ec", script)

	c, err := m.dial("outside", "udp", hostAt(0)+":8080")
	check(t, err)
	defer c.Close()
	_, err = c.Write([]byte("subscribe"))
	check(t, err)
	_ = server.SetDeadline(time.Now().Add(time.Minute))
	_, subscriber, err := server.ReadFrom(make([]byte, 16))
	check(t, err)

	replica.open()
	replica.set()
	_, err = server.WriteTo([]byte("news"), subscriber) // any packet from the client would renew the mark
	check(t, err)
	_ = c.SetDeadline(time.Now().Add(10 * time.Second))
	if _, err := c.Read(make([]byte, 16)); err != nil {
		t.Errorf("the connection did not survive: %v", err)
	}
	if rules := replica.run("host", "ip", "rule"); strings.Contains(rules, fmt.Sprint(oldRulePriority)) {
		t.Errorf("the old rules are left:\n%s", rules)
	}
}
