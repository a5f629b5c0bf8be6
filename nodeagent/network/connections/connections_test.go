package connections

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
	"github.com/gitswarm/gitswarm/nodeagent/network/namespace"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// inNewNamespace runs a function in a new network namespace that has only a loopback link. The
// function receives the namespace's path.
func inNewNamespace(t *testing.T, do func(path string) error) {
	t.Helper()
	privileges.Require(t, privileges.Namespaces)
	check(t, namespace.OnThread(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return err
		}
		loopback, err := netlink.LinkByName("lo")
		if err != nil {
			return err
		}
		if err := netlink.LinkSetUp(loopback); err != nil {
			return err
		}
		return do(fmt.Sprintf("/proc/self/task/%d/ns/net", unix.Gettid()))
	}))
}

// A partitioned node may drop its end of a connection unnoticed. If the half-open connection
// counted as an in-flight request, a draining container would wait until its timeout.
func TestCountClosesHalfOpenConnections(t *testing.T) {
	inNewNamespace(t, func(path string) error {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return err
		}
		defer listener.Close()
		client, err := net.Dial("tcp", listener.Addr().String())
		if err != nil {
			return err
		}
		server, err := listener.Accept()
		if err != nil {
			return err
		}
		defer server.Close()
		raw, err := client.(*net.TCPConn).SyscallConn()
		if err != nil {
			return err
		}
		var repairErr error
		err = raw.Control(func(fd uintptr) { repairErr = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_REPAIR, 1) })
		if err := errors.Join(err, repairErr, client.Close()); err != nil { // with TCP_REPAIR, Close sends neither FIN nor RST; see tcp(7)
			return err
		}

		port := uint16(listener.Addr().(*net.TCPAddr).Port)
		if n, err := Count(path, []uint16{port}, map[netip.Addr]bool{netip.MustParseAddr("127.0.0.2"): true}); n != 0 || err != nil {
			t.Errorf("Count for another client = %d, %v; want 0", n, err)
		}
		if n, err := Count(path, []uint16{port}, map[netip.Addr]bool{netip.MustParseAddr("127.0.0.1"): true}); n != 1 || err != nil {
			t.Errorf("Count = %d, %v; want 1", n, err)
		}
		if err := server.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
			return err
		}
		if _, err := server.Read(make([]byte, 1)); !errors.Is(err, unix.ECONNRESET) {
			t.Errorf("got read error %v, want ECONNRESET", err)
		}
		return nil
	})
}

func TestOnlyAConnectionWhoseClientSpokeLastIsUnanswered(t *testing.T) {
	inNewNamespace(t, func(path string) error {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return err
		}
		defer listener.Close()
		client, err := net.Dial("tcp", listener.Addr().String())
		if err != nil {
			return err
		}
		defer client.Close()
		server, err := listener.Accept()
		if err != nil {
			return err
		}
		defer server.Close()
		ports := []uint16{uint16(listener.Addr().(*net.TCPAddr).Port)}
		for _, step := range []struct {
			name     string
			from, to net.Conn
			age      time.Duration
			want     int
		}{
			{"the first request", client, server, time.Hour, 1},
			{"its response", server, client, 0, 0},
			{"the next request", client, server, 0, 1},
			{"a request that is too recent", client, server, time.Hour, 0},
		} {
			time.Sleep(20 * time.Millisecond) // the kernel's clock ticks at least every 10 ms
			_, writeErr := step.from.Write([]byte("."))
			_, readErr := step.to.Read(make([]byte, 1))
			got, err := Unanswered(path, ports, step.age)
			if err := errors.Join(writeErr, readErr, err); got != step.want || err != nil {
				t.Errorf("after %s: Unanswered = %d, %v; want %d", step.name, got, err, step.want)
			}
		}
		return nil
	})
}

// The borrowed socket must still be connected after Reconnect.
func TestBorrowSelectsSocketsOfRemovedReplica(t *testing.T) {
	inNewNamespace(t, func(path string) error {
		kept, err := net.Dial("udp", "127.0.0.2:99")
		if err != nil {
			return err
		}
		defer kept.Close()
		removed, err := net.Dial("udp", "127.0.0.3:99")
		if err != nil {
			return err
		}
		defer removed.Close()

		all, err := Borrow([]string{path}, map[netip.Addr]bool{netip.MustParseAddr("127.0.0.3"): true})
		if err != nil {
			return err
		}
		if len(all) != 1 || peerAddress(all[0].peer).String() != "127.0.0.3" {
			t.Errorf("borrowed %+v", all)
		}
		if err := Reconnect(all); err != nil {
			return err
		}
		_, err = removed.Write([]byte("still there"))
		return err
	})
}

func TestFlowsMatchOnlyTheirFrontend(t *testing.T) {
	flow := func(protocol uint8, to string, port uint16, replySrc string) *netlink.ConntrackFlow {
		return &netlink.ConntrackFlow{
			Forward: netlink.IPTuple{Protocol: protocol, DstIP: net.ParseIP(to), DstPort: port},
			Reverse: netlink.IPTuple{Protocol: protocol, SrcIP: net.ParseIP(replySrc)},
		}
	}
	front, gone := netip.MustParseAddr("10.20.0.2"), []netip.Addr{netip.MustParseAddr("10.20.0.11")}
	for _, c := range []struct {
		flows Flows
		flow  *netlink.ConntrackFlow
		want  bool
	}{
		{Flows{To: front, Gone: gone}, flow(unix.IPPROTO_UDP, "10.20.0.2", 53, "10.20.0.11"), true},
		{Flows{To: front, Gone: gone}, flow(unix.IPPROTO_UDP, "10.20.0.2", 53, "10.20.0.12"), false},
		{Flows{To: front, Gone: gone}, flow(unix.IPPROTO_UDP, "10.20.0.3", 53, "10.20.0.11"), false},
		{Flows{To: front, Gone: gone}, flow(unix.IPPROTO_TCP, "10.20.0.2", 53, "10.20.0.11"), false},
		{Flows{Port: 8080}, flow(unix.IPPROTO_UDP, "192.0.2.1", 8080, "10.20.0.12"), true},
		{Flows{Port: 8080}, flow(unix.IPPROTO_UDP, "192.0.2.1", 8081, "10.20.0.12"), false},
	} {
		if got := c.flows.MatchConntrackFlow(c.flow); got != c.want {
			t.Errorf("%s: got match %v for %v", c.flows, got, c.flow)
		}
	}
}
