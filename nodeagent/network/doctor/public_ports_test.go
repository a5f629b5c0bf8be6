package doctor

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
	"github.com/gitswarm/gitswarm/swarm"
)

// ufw is a script that recreates the rules that `ufw default deny incoming` applies to new
// connections.
const ufw = `ip link add eth0 up type bridge; ip addr add 192.0.2.7/24 dev eth0; ip route add default via 192.0.2.1
	i=iptables-nft; $i -P INPUT DROP; $i -N ufw-before-input; $i -N ufw-user-input; $i -N ufw-not-local
	$i -A INPUT -j ufw-before-input
	$i -A ufw-before-input -i lo -j ACCEPT
	$i -A ufw-before-input -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
	$i -A ufw-before-input -p icmp --icmp-type echo-request -j ACCEPT
	$i -A ufw-before-input -j ufw-not-local
	$i -A ufw-not-local -m addrtype --dst-type LOCAL -j RETURN; $i -A ufw-not-local -j DROP
	$i -A ufw-before-input -j ufw-user-input
	$i -A ufw-user-input -p udp --dport 4789 -j ACCEPT
	$i -A ufw-user-input `

// A rule for all ports of some sources does not open a public port, but is no certain outage.
func TestPublicPortsMustAcceptAnySourceOrBeNamed(t *testing.T) {
	privileges.Require(t, privileges.Programs("iptables-nft"))
	const both = "ufw allow 80/tcp;ufw allow 443/tcp;"
	for rule, remedy := range map[string]string{
		"-p tcp --dport 22":                     strings.ReplaceAll(both, ";", " (outage);"),
		"-s 10.0.0.0/8":                         both,
		"-i tailscale0":                         both,
		"-p tcp --dport 80":                     "ufw allow 443/tcp (outage);",
		"-s 10.0.0.0/8 -p tcp --dport 80:443":   "",
		"-p tcp -m multiport --dports 80,443":   "",
		"-i eth0":                               "",
		"-d 192.0.2.7 -p tcp --dport 80:443":    "",
		"! -s 10.0.0.0/8 -p tcp --dport 80:443": "",
	} {
		got := ""
		for _, f := range findingsFor(t, []swarm.Port{{Published: 80, Protocol: swarm.TCP}, {Published: 443, Protocol: swarm.TCP}}, []string{"sh", "-ec", ufw + rule + " -j ACCEPT"}) {
			got += f.Remedy + map[bool]string{true: " (outage);", false: ";"}[f.Outage]
		}
		if got != remedy {
			t.Errorf("%s: got remedy %q, want %q", rule, got, remedy)
		}
	}
}
