package daemon

import (
	"errors"
	"net"
	"syscall"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestBusyConfiguredAPIAddressStopsTheManager(t *testing.T) {
	other, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer other.Close()
	d, now, _ := beginner(t)
	d.config.APIListen = other.Addr().String()
	m, err := d.openManager(t.Context(), now)
	must(t, err)
	defer m.close()
	m.reportAPI = func(status swarm.APIStatus) {
		if status.Error != "" {
			t.Fatalf("the manager retries after %q", status.Error)
		}
	}
	if err := m.serveUsers(t.Context()); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("got %v, want EADDRINUSE", err)
	}
}
