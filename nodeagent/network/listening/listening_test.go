package listening

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
	"github.com/gitswarm/gitswarm/nodeagent/network/namespace"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestParseProcNet(t *testing.T) {
	got := tables[0].parse([]byte(`  sl  local_address rem_address   st tx_queue rx_queue
   0: 0100007F:0035 00000000:0000 0A 00000000:00000000
   1: 00000000:1F90 00000000:0000 0A 00000000:00000000
   2: 0100007F:8000 0100007F:0035 01 00000000:00000000
   3: 0000000000000000FFFF00000200630A:0050 00000000000000000000000000000000:0000 0A 0
   4: 0000:0050 0000:0000 0A 0
   junk`), nil)
	want := []swarm.Port{
		{Published: 53, Protocol: swarm.TCP, Host: true, Address: "127.0.0.1"},
		{Published: 8080, Protocol: swarm.TCP, Host: true},
		{Published: 80, Protocol: swarm.TCP, Host: true, Address: netip.AddrFrom4([4]byte{10, 99, 0, 2}).String()},
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// TestSockDiagMatchesProc compares both methods in a namespace with listening and connected
// sockets.
func TestSockDiagMatchesProc(t *testing.T) {
	privileges.Require(t, privileges.Namespaces)
	err := namespace.OnThread(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return err
		}
		if text, err := exec.Command("ip", "link", "set", "lo", "up").CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, text)
		}
		for _, at := range []struct{ version, address string }{{"4", "0.0.0.0:81"}, {"4", "127.0.0.1:82"}, {"6", "[::]:83"}, {"6", "[::1]:84"}} {
			stream, err := net.Listen("tcp"+at.version, at.address)
			if err != nil {
				return err
			}
			defer stream.Close()
			packets, err := net.ListenPacket("udp"+at.version, at.address)
			if err != nil {
				return err
			}
			defer packets.Close()
			for _, other := range []net.Addr{stream.Addr(), packets.LocalAddr()} {
				connected, err := net.Dial(other.Network()+at.version, other.String())
				if err != nil {
					return err
				}
				defer connected.Close()
			}
		}
		for _, table := range tables {
			fromDiag, err := table.querySockDiag(nil)
			if errors.Is(err, unix.ENOENT) {
				return err
			}
			fromProc, procErr := table.readProc(nil)
			if err := errors.Join(err, procErr); err != nil {
				return err
			}
			byNumber := func(a, b swarm.Port) int { return int(a.Published) - int(b.Published) }
			slices.SortFunc(fromDiag, byNumber)
			slices.SortFunc(fromProc, byNumber)
			if !slices.Equal(fromDiag, fromProc) || len(fromProc) != 2 {
				t.Errorf("%s: sock_diag returned %v, /proc returned %v", table.file, fromDiag, fromProc)
			}
		}
		return nil
	})
	if errors.Is(err, unix.ENOENT) {
		t.Skip("kernel does not support sock_diag")
	}
	if err != nil {
		t.Fatal(err)
	}
}
