package network

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

// What other programs and distributions do to a host, as commands of sh(1).
const (
	docker = `sysctl -qw net.bridge.bridge-nf-call-iptables=1 net.bridge.bridge-nf-call-ip6tables=1
		nft 'table ip filter {
			chain DOCKER-USER { }
			chain DOCKER-FORWARD { iifname "docker0" accept; }
			chain FORWARD { type filter hook forward priority 0; policy drop; jump DOCKER-USER; jump DOCKER-FORWARD; }
		}
		table ip6 filter {
			chain DOCKER-USER { }
			chain FORWARD { type filter hook forward priority 0; policy drop; jump DOCKER-USER; }
		}'`
	// The daemon leaves hand-written rules alone.
	handWritten = `nft 'table inet own {
			chain early {
				type filter hook prerouting priority 10; policy accept;
				icmpv6 type { nd-router-advert, nd-neighbor-solicit } accept
				meta nfproto ipv6 fib saddr . mark . iif oif missing drop
			}
			chain in {
				type filter hook input priority 10; policy drop;
				ct state { established, related } accept
				iifname "lo" accept
				meta l4proto { icmp, ipv6-icmp } accept
				th dport { 8080, 51820, 51821 } accept
			}
			chain through { type filter hook forward priority 10; policy accept; ct state established,related accept; reject; }
		}'`
	legacy     = `iptables-legacy -P FORWARD DROP`
	strictPath = `sysctl -qw net.ipv4.conf.all.rp_filter=1 net.ipv4.conf.default.rp_filter=1 net.ipv4.conf.eth0.rp_filter=1`
	loosePath  = `sysctl -qw net.ipv4.conf.all.rp_filter=2 net.ipv4.conf.default.rp_filter=2 net.ipv4.conf.eth0.rp_filter=2`
)

// TestWorksOnHostsAsOthersLeaveThem wants everything to work, or the doctor to
// name what is in the way; and then, what it says to help.
func TestWorksOnHostsAsOthersLeaveThem(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		what, done    string
		found, found6 []string
	}{
		{"a kernel that lets only those in that it would answer by the same link", strictPath, nil, nil},
		{"a kernel that lets those in that it would answer at all", loosePath, nil, nil},
		{"Docker", docker, nil, nil},
		{"hand-written rules", handWritten, []string{"forward chain inet own through", "input chain inet own in"}, nil},
		{"iptables-legacy", legacy, nil, nil},
	} {
		t.Run(c.what, func(t *testing.T) {
			t.Parallel()
			if _, err := exec.LookPath(strings.Fields(c.done)[0]); err != nil {
				t.Skip(err)
			}
			m := newCluster(t, 4)
			m.addIPv6()
			for _, l := range m.hosts {
				l.run("host", "sh", "-c", c.done)
				check(t, l.network.followFirewall(t.Context()))
			}
			m.openShop(false)
			m.follow(hostAt(3), c.found)
			reachEachOther(t, m)
			answerOnEveryNode(t, m)

			m.config.Networks[0].Encrypted, m.config.Services[0].Encrypted = true, true
			m.settle()
			reachEachOther(t, m)
			answerOnEveryNode(t, m)

			m.config.Networks[0].Encrypted, m.config.Services[0].Encrypted = false, false
			m.config.Networks[0].IPv6 = dual("fd00:20::/64", "10.20.0.1")
			m.settle()
			m.follow(hostAt6(3), c.found6)
			answerOn(t, m, m.sides()[1])
		})
	}
}

// TestRulesOfIPv6MatterOnceItIsUsed: those for other nodes where these reach each
// other by it, those for containers where a network has it.
func TestRulesOfIPv6MatterOnceItIsUsed(t *testing.T) {
	t.Parallel()
	m := newShopCluster(t, false)
	for _, l := range m.hosts {
		l.run("host", "nft", `table ip6 own {
			chain INPUT { type filter hook input priority 0; policy drop; ct state established,related accept; meta l4proto icmpv6 accept; th dport 8080 accept; }
			chain FORWARD { type filter hook forward priority 0; policy drop; }
		}`)
	}
	m.follow(hostAt(3), nil)
	m.useIPv6()
	m.settle()
	m.follow(hostAt(3), []string{"input chain ip6 own INPUT"})
	m.config.Networks[0].IPv6 = dual("fd00:20::/64", "10.20.0.1")
	m.settle()
	m.follow(hostAt6(3), []string{"forward chain ip6 own FORWARD"})
	answerOn(t, m, m.sides()[1])
}

// follow does what the doctor says of these findings, on every host, and wants to see
// that it was right: nothing got through before, and nothing is found after it.
func (t *cluster) follow(host string, names []string) {
	t.t.Helper()
	if _, _, err := t.ask("outside", "tcp", at(host, "8080")); (err != nil) != (names != nil) {
		t.t.Errorf("with %q in the way: %v", names, err)
	}
	for _, l := range t.hosts {
		wrong := l.diagnosis()
		for _, name := range names {
			if wrong[name] == nil {
				t.t.Fatalf("the doctor does not know %s", name)
			}
			l.run("host", "sh", "-ec", strings.Join(wrong[name], "\n"))
		}
		for name, remedies := range l.diagnosis() {
			if strings.Contains(name, " chain ") {
				t.t.Errorf("after %q: %s: %q", names, name, remedies)
			}
		}
	}
}

// diagnosis returns the remedies for what the doctor finds wrong with the host, by name.
func (l *lab) diagnosis() map[string][]string {
	l.t.Helper()
	all, err := Doctor(l.network.options.HostNetNS, l.network.options.Prefix, 4789, swarm.Port{Published: 2377, Protocol: swarm.TCP})
	check(l.t, err)
	wrong := map[string][]string{}
	for _, f := range all {
		if !f.OK {
			wrong[f.Name] = append(wrong[f.Name], f.Remedy)
		}
	}
	return wrong
}
