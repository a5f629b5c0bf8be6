package cluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestFloatingIPMustBeAnUnusedUnicastAddress(t *testing.T) {
	nodes := []swarm.Node{{Description: swarm.NodeDescription{
		Hostname: "m1", Address: "[2001:db8::1]:2377", DataPath: "192.0.2.2", HostRoutes: []string{"192.0.2.0/24", "192.0.2.1/32"},
	}}}
	for text, want := range map[string]string{
		"192.0.2.10": "192.0.2.10 <nil>", "2001:DB8:0::10": "2001:db8::10 <nil>", "::ffff:192.0.2.10": "192.0.2.10 <nil>",
		"192.0.2.10/24": "unicast", "example.org": "unicast", "127.0.0.1": "unicast", "ff02::1": "unicast", "2001:db8::10%eth0": "unicast",
		"192.0.2.1": "node m1", "192.0.2.2": "node m1", "2001:db8::1": "node m1",
		"192.0.2.0": "broadcast", "192.0.2.255": "broadcast", "10.128.0.9": "container network",
	} {
		if got := fmt.Sprintln(parseFloatingIP(text, nodes, []swarm.AllocatedNetwork{{Subnet: "10.128.0.0/24"}})); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}
