package daemon

import (
	"fmt"
	"os/exec"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
	"github.com/gitswarm/gitswarm/nodeagent/network/namespace"
)

func TestRoutedAddressUsesAvailableFamily(t *testing.T) {
	privileges.Require(t, privileges.Namespaces)
	const (
		four    = "ip addr add 192.0.2.7/24 dev eth0;"
		six     = "ip addr add 2001:db8::7/64 dev eth0 nodad;"
		router6 = "ip -6 route add default via fe80::1 dev eth0;"
		docker  = "ip link add docker0 up type bridge; ip addr add 172.17.0.1/16 dev docker0;"
	)
	for _, c := range []struct{ setup, toward, want string }{
		{six, "", "2001:db8::7"},
		{six + router6 + docker, "", "2001:db8::7"},
		{six + router6 + four, "", "192.0.2.7"},
		{six + four, "[2001:db8::1]:2377", "2001:db8::7"},
		{six + four, "192.0.2.1:2377", "192.0.2.7"},
		{"", "", "127.0.0.1"},
	} {
		var got string
		err := namespace.OnThread(func() (err error) {
			if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
				return err
			}
			links := "ip link set lo up; ip link add eth0 up type veth peer name far; ip link set far up;"
			if out, err := exec.Command("sh", "-ec", links+c.setup).CombinedOutput(); err != nil {
				return fmt.Errorf("%w: %s", err, out)
			}
			got, err = routedAddress(c.toward)
			return err
		})
		if err != nil || got != c.want {
			t.Errorf("after %q: routedAddress(%q) = %q, %v; want %q", c.setup, c.toward, got, err, c.want)
		}
	}
}
