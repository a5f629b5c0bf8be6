package listening

import (
	"net"
	"slices"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
	"github.com/gitswarm/gitswarm/swarm"
)

// Docker may open a port while its sockets are being searched for. If that port were attributed to
// another process, gitswarm would release the port before Docker's container is ready.
func TestPortOpenedDuringSearchIsIgnored(t *testing.T) {
	privileges.Require(t, privileges.Namespaces)
	listen := func() swarm.Port {
		listener, err := net.Listen("tcp4", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { listener.Close() })
		return swarm.Port{Published: uint16(listener.Addr().(*net.TCPAddr).Port), Protocol: swarm.TCP, Host: true, Address: "127.0.0.1"}
	}
	other, late := listen(), swarm.Port{}
	held, err := portsExcluding("/proc/self/ns/net", func() (map[string]bool, error) {
		late = listen()
		return nil, nil
	})
	if err != nil || !slices.Contains(held, other) || slices.Contains(held, late) {
		t.Errorf("got ports %v, want %d but not %d (error: %v)", held, other.Published, late.Published, err)
	}
}
