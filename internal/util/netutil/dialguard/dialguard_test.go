package dialguard

import (
	"net/netip"
	"testing"
)

// The test classifies addresses as values and makes no connections.
func TestAddressesAreClassifiedInPlainAndMappedForm(t *testing.T) {
	for _, c := range []struct {
		addresses       []string
		local, internal bool
	}{
		{[]string{"127.0.0.1", "127.9.9.9", "::1", "0.0.0.0", "::", "::%lo", "169.254.0.1", "fe80::1", "fe80::1%eth0"}, true, true},
		{[]string{"224.0.0.1", "ff02::1"}, true, false},
		{[]string{"10.0.0.1", "172.16.0.1", "192.168.0.1", "fd00::1"}, false, true},
		{[]string{"192.0.2.1", "172.32.0.1", "100.64.0.1", "2001:db8::1"}, false, false},
	} {
		for _, text := range c.addresses {
			plain := netip.MustParseAddr(text)
			for _, ip := range []netip.Addr{plain, netip.AddrFrom16(plain.As16())} {
				if local, internal := IsLocal(ip), IsInternal(ip); local != c.local || internal != c.internal {
					t.Errorf("%s: got local %v, internal %v; want %v, %v", ip, local, internal, c.local, c.internal)
				}
			}
		}
	}
}
