// Package dialguard classifies the destinations of outbound connections, to prevent server-side
// request forgery (SSRF) through untrusted URLs.
//
// It does not resolve names. Callers must check the resolved address, preferably in
// net.Dialer.Control, where DNS rebinding can no longer change it.
package dialguard

import "net/netip"

// IsLocal reports whether ip is a loopback, link-local, unspecified or multicast address.
// Link-local addresses include the usual cloud metadata endpoint. Private networks are not local.
func IsLocal(ip netip.Addr) bool {
	return isHostOrLink(ip) || ip.Unmap().IsMulticast()
}

// IsInternal reports whether ip is a loopback, link-local, unspecified or private (RFC 1918,
// RFC 4193) address. Multicast addresses are not internal.
func IsInternal(ip netip.Addr) bool {
	return isHostOrLink(ip) || ip.Unmap().IsPrivate()
}

func isHostOrLink(ip netip.Addr) bool {
	ip = ip.Unmap().WithZone("") // IsUnspecified is false for an address with a zone
	return ip.IsLoopback() || ip.IsLinkLocalUnicast() || ip.IsUnspecified()
}
