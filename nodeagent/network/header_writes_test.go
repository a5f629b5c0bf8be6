package network

import (
	"errors"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
)

// inUserNamespace runs a test again in a user namespace, as in an unprivileged LXC container.
func inUserNamespace(t *testing.T, test func()) {
	const inside = "GITSWARM_NETWORK_TEST_USERNS"
	if os.Getenv(inside) != "" {
		privileges.Namespaces = func() error { return nil } // the probe also asks for device files, which no lab needs
		test()
		return
	}
	t.Parallel()
	privileges.Require(t, privileges.Namespaces)
	ids := []syscall.SysProcIDMap{{Size: 65_536}}
	self := exec.CommandContext(t.Context(), "/proc/self/exe", "-test.v", "-test.run=^"+t.Name()+"$")
	self.Env = append(os.Environ(), childMark+"=new", inside+"=1")
	self.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  unix.CLONE_NEWUSER | unix.CLONE_NEWNS | unix.CLONE_NEWNET,
		UidMappings: ids, GidMappings: ids, GidMappingsEnableSetgroups: true,
	}
	switch out, err := self.CombinedOutput(); {
	case err != nil:
		t.Fatalf("%v:\n%s", err, out)
	case strings.Contains(string(out), "--- SKIP"):
		t.Skipf("%s", out)
	}
}

// wantServedEverywhere asks each node for the shop's port, from outside, from a container and from the node.
func (t *cluster) wantServedEverywhere() {
	t.t.Helper()
	for _, s := range t.sides() {
		for i, host := range t.hosts {
			port := at(s.host(i), "8080")
			for _, got := range []map[string]int{
				t.spread("outside", "tcp", port, 3), t.spread("outside", "udp", port, 3),
				t.spread(client, "tcp", at(hostAt(i), "8080"), 3), t.spread(client, "tcp", at(s.host(0), "8080"), 3),
				host.spread("host", "tcp", port, 3), host.spread("host", "tcp", "127.0.0.1:8080", 3),
				host.spread("host", "tcp", at(hostAt(0), "8080"), 3),
			} {
				if !maps.Equal(got, evenly(1)) {
					t.t.Errorf("through %s: %v, want each replica once", port, got)
				}
			}
			if _, seen, err := t.ask("outside", "tcp", port); err != nil || seen != s.outside {
				t.t.Errorf("through %s a replica saw %q (%v), want %s", port, seen, err, s.outside)
			}
		}
	}
}

func TestUnprivilegedNodeReportsFirewalldSourceZones(t *testing.T) {
	inUserNamespace(t, func() {
		m := newShopCluster(t, false)
		m.install(realFirewalld)
		m.followFirewall()
		m.administer("firewall-cmd --add-port=4789/udp --add-port=8080/tcp --add-port=8080/udp")
		m.wantServedEverywhere()
		if all := m.firewallFindings(); len(all) > 0 {
			t.Errorf("without a source zone, got findings %+v", all)
		}

		m.administer("firewall-cmd --zone=internal --add-source=" + outsideClient)
		failed := false
		for range 3 { // once to each replica
			_, _, err := m.ask("outside", "tcp", at(hostAt(1), "8080"))
			failed = failed || err != nil
		}
		all := m.firewallFindings()
		if reported := len(all) == 1 && all[0].Outage && strings.Contains(all[0].Text, "zone internal"); reported != failed {
			t.Errorf("a connection failed: %t, but got findings %+v", failed, all)
		}
	})
}

func TestUnprivilegedNodesServePublishedPorts(t *testing.T) {
	inUserNamespace(t, func() {
		m := newDualStackShop(t)
		m.wantServedEverywhere()
		// A client of "localhost" tries 127.0.0.1 after a refusal.
		if _, _, err := m.askAtOnce("host", "tcp", "[::1]:8080"); err != nil && !errors.Is(err, unix.ECONNREFUSED) {
			t.Errorf("through ::1: %v, want a response or a refusal", err)
		}
		all, err := Doctor(m.network.options.HostNetNS, "", 4789)
		check(t, err)
		if reported := slices.ContainsFunc(all, func(f Finding) bool { return f.Name == "header writes" && f.Remedy != "" }); reported != m.network.noHeaderWrites {
			t.Errorf("rules are left out: %t, but got findings %+v", m.network.noHeaderWrites, all)
		}

		m.run("host", "nft", `table inet host { chain input {
			type filter hook input priority 0; policy drop
			iif lo accept; ct state established,related accept; meta l4proto ipv6-icmp accept; udp dport 4789 accept
		}; }`)
		m.followFirewall()
		m.wantClosed("tcp", at(hostAt(0), "8080"))
		m.run("host", "nft", "insert rule inet host input th dport 8080 accept")
		m.wantServedEverywhere()
		if found, err := m.network.Check(t.Context()); err != nil || len(found) > 0 {
			t.Errorf("the kernel differs: %s (%v)", strings.Join(found, "\n"), err)
		}
	})
}
