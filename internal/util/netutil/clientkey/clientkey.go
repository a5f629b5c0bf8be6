// Package clientkey derives the key for per-client limits from a client's address. It keeps no
// state and does not interpret forwarding headers.
package clientkey

import "net/netip"

// Of returns the key for client. IPv6 addresses are grouped by /64, because a single host often
// controls a whole /64. An IPv4-mapped address counts as IPv4.
func Of(client netip.Addr) netip.Addr {
	if client = client.Unmap(); client.Is4() {
		return client
	}
	network, err := client.Prefix(64)
	if err != nil {
		return client
	}
	return network.Addr()
}

// OfRemote returns the key for a remote address in host:port form, such as http.Request.RemoteAddr.
// Any other string, such as the address of a Unix socket, is returned unchanged.
func OfRemote(remote string) string {
	address, err := netip.ParseAddrPort(remote)
	if err != nil {
		return remote
	}
	return Of(address.Addr()).String()
}
