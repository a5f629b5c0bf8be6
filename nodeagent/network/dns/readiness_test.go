package dns

import (
	"fmt"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestASharedNameLeadsToTheServiceThatServes(t *testing.T) {
	ids := []swarm.ServiceID{"shop/db", "shop/postgres", "shop/pg", "other/proxy"} // all but the first have the alias db
	networks, _ := webShop(0)
	for _, client := range []swarm.ServiceID{"shop/web", "blog/web"} {
		z := new(Zone)
		for _, step := range []struct {
			desc   string
			states [4]readiness // by ids; zero if the service does not exist
			want   int          // index in ids
			ttl    uint32
		}{
			{"both serve", [4]readiness{healthy, healthy}, 0, taskTTL},
			{"the new one starts", [4]readiness{stopped, starting}, 1, taskTTL},
			{"the new one serves", [4]readiness{stopped, healthy, 0, healthy}, 1, taskTTL},
			{"renamed", [4]readiness{0, healthy}, 1, vipTTL},
			{"renamed again", [4]readiness{0, stopped, healthy}, 2, taskTTL},
			{"reverting", [4]readiness{starting, healthy}, 1, taskTTL},
			{"reverted", [4]readiness{healthy, healthy}, 0, taskTTL},
			{"only another stack serves", [4]readiness{stopped, 0, 0, healthy}, 0, vipTTL},
		} {
			var services []swarm.AssignedService
			for i, state := range step.states {
				s := swarm.AssignedService{ID: ids[i], Mode: swarm.VIP, VIPs: onShop(10 + i)}
				if i > 0 {
					s.Aliases = []swarm.Alias{{Network: "shop/default", Name: "db"}}
				}
				if state > stopped {
					s.Backends = []swarm.Backend{{Task: swarm.TaskID(s.ID + ".1.a"), Slot: 1, Addresses: onShop(20 + i)}}
				}
				if state == starting {
					s.Starting = s.Backends
				}
				if state != 0 {
					services = append(services, s)
				}
			}
			z = z.Next(Container{Service: client, Addresses: onShop(9)}, networks, ByID(services), new(Changes))
			want := fmt.Sprintf("[10.20.0.%d]", 10+step.want)
			for _, name := range []string{"db", "db.shop_default"} {
				if got, _ := z.find(name); fmt.Sprint(got.addresses) != want || got.ttl != step.ttl {
					t.Errorf("%s: %s from %s = %v, TTL %d; want %s, TTL %d", step.desc, name, client, got.addresses, got.ttl, want, step.ttl)
				}
			}
		}
	}
}
