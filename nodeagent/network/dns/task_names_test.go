package dns

import (
	"fmt"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestReplicaResolvesBeforeItIsHealthy(t *testing.T) {
	on := func(host int) []swarm.Address {
		return []swarm.Address{{Network: "shop/default", IP: fmt.Sprint("10.0.1.", host)}}
	}
	healthy := swarm.Backend{Task: "shop/db.1.aaaa", Slot: 1, Addresses: on(11), Hostname: "db-1"}
	joining := swarm.Backend{Task: "shop/db.2.bbbb", Slot: 2, Addresses: on(12), Hostname: "db-2"}
	renamed := swarm.Backend{Task: "shop/store.1.cccc", Slot: 1, Addresses: on(13), Hostname: "db-1"}
	z := newZone(Container{Service: "shop/app", Addresses: on(9)}, []swarm.AssignedNetwork{{ID: "shop/default"}}, []swarm.AssignedService{
		{ID: "shop/db", Mode: swarm.DNSRR, Backends: []swarm.Backend{healthy}, Named: []swarm.Backend{joining}},
		{ID: "shop/store", Mode: swarm.DNSRR, Named: []swarm.Backend{renamed}},
	})
	for name, want := range map[string]string{
		"db-2": "[10.0.1.12]", "db.2": "[10.0.1.12]", "db.2.shop": "[10.0.1.12]", "shop-db-2": "[10.0.1.12]", "store.1": "[10.0.1.13]",
		"db": "[10.0.1.11]", "tasks.db": "[10.0.1.11]", "db-1": "[10.0.1.11]",
	} {
		if found, _ := z.find(name); fmt.Sprint(found.addresses) != want {
			t.Errorf("%s: got %v, want %s", name, found.addresses, want)
		}
	}
}
