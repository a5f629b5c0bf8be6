package placement

import (
	"testing"

	"github.com/gitswarm/gitswarm/manager/scheduler"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestPortIsBusyOnlyAtTheAddressOfTheOtherProcess(t *testing.T) {
	d := newDepot(t)
	node := swarm.Node{ID: "a", State: swarm.NodeReady, Role: swarm.RoleWorker}
	node.Description.BusyPorts = []swarm.Port{{Published: 53, Protocol: swarm.UDP, Address: "127.0.0.53"}}
	d.propose(store.Command{PutNode: &node})
	for address, busy := range map[string]bool{"": true, "127.0.0.53": true, "192.0.2.1": false} {
		ports := []swarm.Port{{Target: 53, Published: 53, Protocol: swarm.UDP, Address: address}}
		stack := reconciler.View{Accepted: &swarm.Stack{Services: []swarm.Service{{Name: "dns", Ports: ports}}}}
		if found := busyPorts(d.store.View(), stack); (len(found) > 0) != busy {
			t.Errorf("ingress mode at %q: %v", address, found)
		}
		var cluster scheduler.Cluster
		cluster.PutNode(node)
		if got := cluster.Place([]scheduler.Wanted{{Service: "dns/dns", Slot: 1, HostPorts: ports}}, nil)[0]; (got.Node == "") != busy {
			t.Errorf("host mode at %q: node %q: %s", address, got.Node, got.Why)
		}
	}
}
