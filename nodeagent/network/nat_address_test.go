package network

import (
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestNATAddressIsOneThatTheHostLacks(t *testing.T) {
	for dataPath, want := range map[string]bool{"203.0.113.7:4789": true, "127.0.0.1:4789": false, "": false} {
		config := Config{Node: "a", Nodes: []swarm.AssignedNode{{ID: "a", DataPath: dataPath}}}
		if got := config.NATAddress(); got.IsValid() != want {
			t.Errorf("advertising %q: NATAddress = %v", dataPath, got)
		}
	}
}
