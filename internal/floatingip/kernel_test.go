package floatingip

import (
	"fmt"
	"net/netip"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/floatingip/election"
	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
	"github.com/gitswarm/gitswarm/nodeagent/network/addresses"
)

func shell(t *testing.T, script string) string {
	t.Helper()
	out, err := exec.Command("sh", "-ec", script).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s", script, err, out)
	}
	return string(out)
}

// holdInNamespace moves the test into a new network namespace, and returns a function that renews address there.
func holdInNamespace(t *testing.T, address string) (renew func()) {
	privileges.Require(t, privileges.Namespaces)
	runtime.LockOSThread() // the thread ends with the test
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Fatal(err)
	}
	shell(t, `ip link add eth0 up type veth peer name peer; ip link set peer up
		ip addr add 192.0.2.1/32 dev eth0; ip route add default dev eth0
		ip addr add 2001:db8::1/64 dev eth0 nodad`)
	k, now, ip := new(kernel), time.Hour, netip.MustParseAddr(address)
	t.Cleanup(k.close)
	return func() {
		t.Helper()
		now += renewInterval
		on, err := findLink(ip, Options{Command: []string{"true"}})
		if err == nil {
			err = k.serve(ruleset{ip: ip, link: on}, now+time.Minute, func() election.Time { return now })
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestAddressIsNeverTakenForTheHostsOwn(t *testing.T) {
	for address, neighbor := range map[string]string{"192.0.2.100": "192.0.2.101:1", "2001:db8::100": "[2001:db8::101]:1"} {
		t.Run(address, func(t *testing.T) {
			renew := holdInNamespace(t, address)
			renew()
			shell(t, "ip addr del 192.0.2.1/32 dev eth0; ip addr add 192.0.2.1/32 dev eth0") // as a DHCP client may
			renew()
			floating, _ := addresses.Floating()
			own, _ := addresses.List()
			routes, _ := addresses.HostRoutes()
			source, ok := addresses.Source("udp", neighbor)
			if got := fmt.Sprint(own, routes, source); len(floating) != 1 || !ok || strings.Contains(got, address) {
				t.Errorf("floating: %v; own addresses, routes and source: %s", floating, got)
			}
		})
	}
}

// A connection that arrives any earlier misses the rules for published ports, and is refused.
func TestAddressIsLocalOnceItIsServed(t *testing.T) {
	ip := netip.MustParseAddr("2001:db8::100")
	renew := holdInNamespace(t, ip.String())
	for range 200 {
		renew()
		if routes, err := netlink.RouteGet(ip.AsSlice()); err != nil || routes[0].Type != unix.RTN_LOCAL {
			t.Fatalf("got the route %v, %v", routes, err)
		}
		if err := removeAddresses(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestRenewalRestoresTheFenceAfterAFirewallReload(t *testing.T) {
	renew := holdInNamespace(t, "192.0.2.100")
	renew()
	shell(t, "nft flush ruleset")
	renew()
	if rules := shell(t, "nft list ruleset"); !strings.Contains(rules, "@lease drop") || !strings.Contains(rules, "192.0.2.100 timeout") {
		t.Errorf("got %s", rules)
	}
}
