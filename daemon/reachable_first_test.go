package daemon

import (
	"net"
	"slices"
	"testing"
)

func TestReachableManagersAreTriedFirst(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer listener.Close()
	var addresses []string
	for range 2 {
		conn, err := net.Dial("tcp", listener.Addr().String())
		must(t, err)
		defer conn.Close()
		addresses = append(addresses, conn.LocalAddr().String()) // nothing can listen there while it is open
	}
	addresses = append(addresses, listener.Addr().String())
	got := reachableFirst(addresses)
	if want := []string{addresses[2], addresses[0], addresses[1]}; !slices.Equal(got, want) {
		t.Errorf("reachableFirst(%v) = %v, want the last address first", addresses, got)
	}
}
