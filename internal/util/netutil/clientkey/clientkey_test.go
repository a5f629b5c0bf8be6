package clientkey

import (
	"net/netip"
	"testing"
)

func TestOfGroupsIPv6By64(t *testing.T) {
	for client, want := range map[string]string{
		"192.0.2.1":            "192.0.2.1",
		"2001:db8:0:1:ffff::1": "2001:db8:0:1::",
		"2001:db8:0:2::1":      "2001:db8:0:2::",
		"fe80::1%eth0":         "fe80::",
		"::ffff:192.0.2.1":     "192.0.2.1",
	} {
		if got := Of(netip.MustParseAddr(client)).String(); got != want {
			t.Errorf("Of(%s) = %s, want %s", client, got, want)
		}
	}
}

func TestOfRemoteIgnoresThePortAndUnmaps(t *testing.T) {
	for remote, want := range map[string]string{
		"192.0.2.1:1234":          "192.0.2.1",
		"[::ffff:192.0.2.1]:1234": "192.0.2.1",
		"[2001:db8::1]:1234":      "2001:db8::",
		"@":                       "@",
	} {
		if got := OfRemote(remote); got != want {
			t.Errorf("OfRemote(%q) = %q, want %q", remote, got, want)
		}
	}
}
