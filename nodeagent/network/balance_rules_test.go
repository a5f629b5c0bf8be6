package network

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/gitswarm/gitswarm/internal/util/persistent"
	"github.com/gitswarm/gitswarm/nodeagent/network/dns"
	"github.com/gitswarm/gitswarm/swarm"
)

// TestATableIsTheSameWhateverCameBefore changes services and neighbors at will,
// some of which claim one address, and lays each table and neighborhood both from
// the one before and anew.
func TestATableIsTheSameWhateverCameBefore(t *testing.T) {
	t.Parallel()
	at := func(ip int) []swarm.Address {
		return []swarm.Address{{Network: "shop/default", IP: fmt.Sprintf("10.20.0.%d", ip)}}
	}
	e := Endpoint{Task: client, Service: "shop/client", Addresses: at(9)}
	others := map[swarm.NodeID]netip.Addr{"n2": netip.MustParseAddr("192.0.2.2"), "n3": netip.MustParseAddr("192.0.2.3")}
	rapid.Check(t, func(t *rapid.T) {
		b, services := new(spread), map[swarm.ServiceID]swarm.AssignedService{}
		h, neighbors := new(neighborhood), map[swarm.TaskID]swarm.Neighbor{}
		for range rapid.IntRange(1, 12).Draw(t, "changes") {
			s := swarm.AssignedService{ID: swarm.ServiceID(rapid.SampledFrom([]string{"shop/a", "shop/b", "shop/c"}).Draw(t, "service")), Mode: swarm.VIP}
			s.VIPs = at(rapid.IntRange(2, 4).Draw(t, "vip"))
			for slot := range rapid.IntRange(0, 4).Draw(t, "replicas") {
				s.Backends = append(s.Backends, swarm.Backend{Slot: slot, Addresses: at(rapid.IntRange(10, 20).Draw(t, "replica"))})
			}
			services[s.ID] = s
			n := swarm.Neighbor{Task: swarm.TaskID(s.ID), Node: rapid.SampledFrom(sorted(others)).Draw(t, "node"), Addresses: s.VIPs}
			neighbors[n.Task] = n
			if rapid.IntRange(0, 3).Draw(t, "gone") == 0 {
				delete(services, s.ID)
				delete(neighbors, n.Task)
			}

			now := dns.ByID(slices.Collect(maps.Values(services)))
			before, text := b.table, fmt.Sprint(diffTable(tableName{}, orNone(b.table), nil))
			b = b.next(ip4, e, now, nil, new(dns.Changes))
			if diff := diffTable(tableName{}, newSpread(ip4, e, now, nil).table, b.table); len(diff) > 0 {
				t.Fatalf("it lacks %v", diff)
			}
			if still := fmt.Sprint(diffTable(tableName{}, orNone(before), nil)); still != text {
				t.Fatalf("the one before became\n%v\nfrom\n%v", still, text)
			}

			around := slices.SortedFunc(maps.Values(neighbors), byTask)
			h = h.next(others, around)
			gone, come := persistent.Differences(newNeighborhood(others, around).member["shop/default"], h.member["shop/default"])
			if len(gone)+len(come) > 0 {
				t.Fatalf("neighbors %v should not be, %v should", gone, come)
			}
		}
	})
}

func TestAnotherStackDoesNotChangeAContainersLayout(t *testing.T) {
	t.Parallel()
	var cfg Config
	var last layout
	var first container
	for i, stack := range []string{"blog", "shop"} {
		network, service := swarm.NetworkID(stack+"/default"), swarm.ServiceID(stack+"/web")
		at := func(host int) []swarm.Address {
			return []swarm.Address{{Network: network, IP: fmt.Sprintf("10.20.%d.%d", i, host)}}
		}
		cfg.Networks = append(cfg.Networks, swarm.AssignedNetwork{ID: network, Subnet: fmt.Sprintf("10.20.%d.0/24", i)})
		cfg.Services = append(cfg.Services, swarm.AssignedService{ID: service, Mode: swarm.VIP, VIPs: at(2)})
		cfg.Endpoints = append(cfg.Endpoints, Endpoint{Task: swarm.TaskID(service + ".1.a"), Service: service, Addresses: at(3)})
		if last = lay(names{"gs"}, cfg, underlay{}, 1500, nil, last, new(dns.Changes)); i == 0 {
			first = last.containers[0]
		}
	}
	now := last.containers[0]
	if now.inner.Table != first.inner.Table {
		t.Error("the table was computed again")
	}
	if !persistent.Same(now.bridges, first.bridges) {
		t.Error("the links were computed again")
	}
}

func orNone(t *table) *table {
	if t == nil {
		return newTable()
	}
	return t
}
