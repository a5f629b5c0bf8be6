package doctor

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
	"github.com/gitswarm/gitswarm/nodeagent/network/namespace"
	"github.com/gitswarm/gitswarm/swarm"
)

// findings runs commands in a new namespace and returns the failed findings of Firewall.
func findings(t *testing.T, commands ...[]string) []Finding {
	t.Helper()
	return findingsFor(t, []swarm.Port{{Published: 2377, Protocol: swarm.TCP}}, commands...)
}

func findingsFor(t *testing.T, ports []swarm.Port, commands ...[]string) (failed []Finding) {
	t.Helper()
	privileges.Require(t, privileges.Namespaces)
	err := namespace.OnThread(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return err
		}
		for _, c := range commands {
			if out, err := exec.Command(c[0], c[1:]...).CombinedOutput(); err != nil {
				return fmt.Errorf("%s: %w: %s", strings.Join(c, " "), err, out)
			}
		}
		all, err := Firewall("gs", 4789, ports)
		failed = slices.DeleteFunc(all, func(f Finding) bool { return f.OK })
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return failed
}

// closedPorts lists the ports of the findings.
func closedPorts(failed []Finding) string {
	var all []string
	for _, f := range failed {
		if f.Code == CodePortClosed {
			all = append(all, portName(f.Port))
		}
	}
	return strings.Join(all, " ")
}

// TestFirewallDetectsClosedPorts loads typical nftables rules into the kernel and checks two ports:
// 2377/tcp, and 4789/udp, which bypasses connection tracking.
func TestFirewallDetectsClosedPorts(t *testing.T) {
	for _, c := range []struct{ rules, closed string }{
		{``, "4789/udp 2377/tcp"},
		{`accept`, ""},
		{`ct state established,related accept; iif "lo" accept; iifname "lo" accept; icmp type echo-request accept`, "4789/udp 2377/tcp"},
		{`ct state vmap { established : accept, related : accept, invalid : drop }; tcp dport { 22, 2377 } accept`, "4789/udp"},
		{`udp dport 4789 accept; tcp dport 2000-3000 accept`, ""},
		{`udp dport { 53, 4000-5000 } accept; tcp dport { 22, 2378-2400 } accept`, "2377/tcp"},
		{`ct state new udp dport 4789 accept; ct state new tcp dport 2377 accept`, "4789/udp"},
		{`tcp dport vmap { 22 : accept, 2377 : jump some }; udp dport 4789 goto some`, "4789/udp 2377/tcp"},
		{`udp dport != 4789 accept; tcp dport < 2377 accept; ip protocol icmp accept`, "4789/udp 2377/tcp"},
		{`udp dport > 4789 accept; tcp dport > 2376 accept`, "4789/udp"},
		{`ip saddr 10.0.0.0/8 accept`, ""},
		{`ip saddr 172.16.0.0/12 accept`, ""},
		{`ip saddr { 10.0.0.0/8, 192.0.2.1 } accept`, ""},
		{`iifname "eth1" accept`, ""},
		{`ip saddr . tcp dport { 10.0.0.1 . 2377 } accept; fib daddr type local udp dport 4789 accept`, ""},
		{`ip saddr vmap { 10.0.0.1 : accept }`, ""},
		{`ip saddr 192.0.2.1 drop; udp dport 4789 drop; accept`, "4789/udp"},
		{`meta l4proto udp reject; limit rate 10/second accept`, "4789/udp"},
	} {
		got := closedPorts(findings(t, []string{"nft", `table inet f {
			chain some { tcp dport 22 accept; }
			chain in { type filter hook input priority 0; policy drop; ` + c.rules + `; }
		}`}))
		if got != c.closed {
			t.Errorf("%s: got closed ports %q, want %q", c.rules, got, c.closed)
		}
	}
}

// TestFirewallParsesIptablesRules covers the matches that only iptables generates.
func TestFirewallParsesIptablesRules(t *testing.T) {
	privileges.Require(t, privileges.Programs("iptables-nft", "iptables-legacy"))
	for _, c := range []struct{ rules, closed string }{
		{`-m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT`, "4789/udp 2377/tcp"},
		{`-p udp -m conntrack --ctstate NEW -m udp --dport 4789 -j ACCEPT`, "4789/udp 2377/tcp"},
		{`-p udp -m conntrack --ctstate NEW,UNTRACKED -m udp --dport 4789 -m comment --comment nodes -j ACCEPT`, "2377/tcp"},
		{`-p tcp -m multiport --dports 22,2377 -j ACCEPT`, "4789/udp"},
		{`-p tcp -m multiport --dports 22,80 -j ACCEPT`, "4789/udp 2377/tcp"},
		{`-p tcp -m multiport --dports 22,2300:2400,9000 -j ACCEPT`, "4789/udp"},
		{`-p tcp -m multiport ! --dports 22,80 -j ACCEPT`, "4789/udp"},
		{`-p udp -j REJECT; $i -A INPUT -j ACCEPT`, "4789/udp"},
		{`-p udp --sport 123 -j ACCEPT; $i -A INPUT -p tcp -m state --state NEW --dport 2377 -j ACCEPT`, "4789/udp"},
		{`-p udp ! --dport 4000:5000 -j ACCEPT; $i -A INPUT ! -p udp -s 10.0.0.0/8 -j ACCEPT`, "4789/udp"},
		{`; $i -N a; $i -A a -p udp -j RETURN; $i -A a -j ACCEPT; $i -A INPUT -j a`, "4789/udp"},
		{`; $i -N a; $i -A INPUT -p udp -g a; $i -A INPUT -j ACCEPT`, "4789/udp"},
		{`-m recent --rcheck -j DROP; $i -A INPUT -j NFQUEUE`, ""},
	} {
		for _, iptables := range []string{"iptables-nft", "iptables-legacy"} {
			got := closedPorts(findings(t, []string{"sh", "-ec", "i=" + iptables + "; $i -P INPUT DROP; $i -A INPUT " + c.rules}))
			if got != c.closed {
				t.Errorf("%s %s: got closed ports %q, want %q", iptables, c.rules, got, c.closed)
			}
		}
	}
}

// A forward chain can drop container traffic through its policy or through a final catch-all rule.
func TestFirewallDetectsForwardDrop(t *testing.T) {
	for rules, drops := range map[string]bool{
		``:                                false,
		`policy drop`:                     true,
		`ip saddr 10.0.0.0/8 drop`:        false,
		`counter log limit rate 1/second`: false,
		`iifname "eth0" accept; counter log drop`:                      true,
		`iifname "eth0" accept; reject`:                                true,
		`iifname "gs*" accept; drop`:                                   true,
		`iifname "gs*" accept; oifname "gs*" accept; drop`:             false,
		`iifname "gsb" accept; oifname "gsb" accept; drop`:             true,
		`policy drop; iifname "gs*" accept; oifname "gs*" jump others`: false,
	} {
		failed := findings(t, []string{"nft", `table inet f { chain others { accept; }; chain on { type filter hook forward priority 0; ` + rules + `; }; }`})
		if (len(failed) == 1 && failed[0].Name == "forward chain inet f on") != drops || len(failed) > 1 {
			t.Errorf("%q: got findings %v", rules, failed)
		}
	}
}

// firewalld has the table firewalld_policy_drop for as long as it reloads.
func TestFirewalldReloadIsNoOutage(t *testing.T) {
	for table, outage := range map[string]bool{"firewalld_policy_drop": false, "handwritten": true} {
		failed := findings(t, []string{"nft", `table inet ` + table + ` {
			chain filter_input { type filter hook input priority 9; policy drop; ct state established,related accept; }
			chain filter_forward { type filter hook forward priority 9; policy drop; ct state established,related accept; }
		}`})
		failed = slices.DeleteFunc(failed, func(f Finding) bool { return f.Port.Published == 4789 }) // never an outage
		if len(failed) != 2 || failed[0].Code != CodeForwardDropped || failed[0].Outage != outage || failed[1].Outage != outage {
			t.Errorf("%s: got findings %+v", table, failed)
		}
	}
}

// A closed FORWARD chain is a finding until the daemon has added its rules, but no lasting outage.
func TestFirewallDetectsIptablesForwardDrop(t *testing.T) {
	privileges.Require(t, privileges.Programs("iptables-nft", "iptables-legacy"))
	for rules, drops := range map[string]bool{
		`-A FORWARD -j ACCEPT`: false,
		`-P FORWARD DROP`:      true,
		`-A FORWARD -j REJECT --reject-with icmp-host-prohibited`:                                 true,
		`-P FORWARD DROP; $i -A FORWARD -i gs+ -j ACCEPT`:                                         true,
		`-P FORWARD DROP; $i -A FORWARD -i gs+ -j ACCEPT; $i -A FORWARD -o gs+ -j ACCEPT`:         false,
		`-P FORWARD DROP; $i -A FORWARD -i docker0 -j ACCEPT; $i -A FORWARD -o docker0 -j ACCEPT`: true,
	} {
		for _, iptables := range []string{"iptables-nft", "iptables-legacy"} {
			failed := findings(t, []string{"nft", "table ip gitswarm_gs { chain forward { }; }"}, []string{"sh", "-ec", "i=" + iptables + "; $i " + rules})
			if (len(failed) == 1 && failed[0].Code == CodeForwardDropped && !failed[0].Outage) != drops {
				t.Errorf("%s %s: got findings %v", iptables, rules, failed)
			}
		}
	}
}
