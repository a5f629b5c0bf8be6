package router

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/nodeagent/internal/testutil"
)

func TestListenReportsPortOwner(t *testing.T) {
	l, err := net.Listen("tcp", testutil.ReservePort(t).String())
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	addr := l.Addr().(*net.TCPAddr).AddrPort()
	wantPID := fmt.Sprintf("(pid %d)", os.Getpid())
	if got := portOwner(addr.Port()); !strings.HasSuffix(got, wantPID) {
		t.Errorf("owner of port %d = %q, want suffix %s", addr.Port(), got, wantPID)
	}

	d := newFakeDaemon(t)
	if unavailable := d.Listen([]netip.AddrPort{addr}, nil); len(unavailable) != 1 || !strings.HasSuffix(unavailable[addr], wantPID+" is using it") {
		t.Errorf("Listen = %v, want this process as the port's owner", unavailable)
	}
	if d.Holds(PortAt(addr)) {
		t.Error("router reports listening on a port that another process owns")
	}
	l.Close()
	if unavailable := d.Listen([]netip.AddrPort{addr}, nil); len(unavailable) > 0 || !d.Holds(PortAt(addr)) {
		t.Errorf("router is not listening after the port was freed: %v", unavailable)
	}
}
