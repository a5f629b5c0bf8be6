package trace

import (
	"fmt"
	"net"
	"net/netip"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
	"github.com/gitswarm/gitswarm/nodeagent/network/namespace"
	"github.com/gitswarm/gitswarm/swarm"
)

// TestTraceFindsPathMTU runs a trace in a namespace that has only a loopback link. The link's
// actual MTU is lower than the MTU passed to the trace.
func TestTraceFindsPathMTU(t *testing.T) {
	privileges.Require(t, privileges.Namespaces)
	err := namespace.OnThread(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return err
		}
		loopback, err := netlink.LinkByName("lo")
		if err != nil {
			return err
		}
		if err := netlink.LinkSetMTU(loopback, 1400); err != nil {
			return err
		}
		if err := netlink.LinkSetUp(loopback); err != nil {
			return err
		}
		listener, err := net.Listen("tcp4", "127.0.0.1:0")
		if err != nil {
			return err
		}
		defer listener.Close()

		here := fmt.Sprintf("/proc/self/task/%d/ns/net", unix.Gettid())
		from := From{Container: here, Host: here, MTUs: map[netip.Prefix]int{netip.MustParsePrefix("127.0.0.0/30"): 1450}}
		found := from.To(t.Context(), swarm.TraceRequest{
			Name: "web", Port: uint16(listener.Addr().(*net.TCPAddr).Port), Targets: []swarm.TraceTarget{{IP: "127.0.0.1"}, {IP: "127.0.0.9"}},
		})
		if found.Lookup.OK || found.Lookup.Why != "connection refused" {
			t.Errorf("without a resolver: %+v", found.Lookup)
		}
		if near := found.Targets[0]; !near.Echo.OK || near.Size != 1450 || !near.Full.Silent() || near.Largest != 1400 || !near.Connect.OK {
			t.Errorf("with an MTU mismatch: %+v", near)
		}
		if other := found.Targets[1]; !other.Full.OK || other.Size != SmallPacket || other.Connect.Why != "connection refused" {
			t.Errorf("for an address outside the known prefixes: %+v", other)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
