package dispatcher

import (
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestNodeCannotAdvertiseTheFloatingIP(t *testing.T) {
	node := swarm.NodeDescription{Address: "[2001:DB8::10]:2377", DataPath: "192.0.2.10"}
	for address, refused := range map[string]bool{"": false, "192.0.2.11": false, "192.0.2.10": true, "2001:db8::10": true} {
		var cluster swarm.Cluster
		cluster.Settings.FloatingIP.Address = address
		if err := checkOwnAddress(node, cluster); (err != nil) != refused {
			t.Errorf("floating IP %q: got %v", address, err)
		}
	}
}
