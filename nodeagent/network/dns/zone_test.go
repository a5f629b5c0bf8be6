package dns

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/gitswarm/gitswarm/swarm"
)

// TestAZoneIsTheSameWhateverCameBefore changes services at will, which share names
// and addresses, and computes each zone both from the one before and anew.
func TestAZoneIsTheSameWhateverCameBefore(t *testing.T) {
	networks, _ := webShop(0)
	c := Container{Service: "shop/client", Addresses: onShop(9)}
	rapid.Check(t, func(t *rapid.T) {
		z, services := new(Zone), map[swarm.ServiceID]swarm.AssignedService{}
		for range rapid.IntRange(1, 12).Draw(t, "changes") {
			changeAService(t, services)
			now := ByID(slices.Collect(maps.Values(services)))
			before := picked(z)
			after := z.Next(c, networks, now, new(Changes))
			if got, want := picked(after), picked(newZone(c, networks, now)); !maps.Equal(got, want) {
				t.Fatalf("it is\n%v\nwant\n%v", got, want)
			}
			if still := picked(z); !maps.Equal(still, before) {
				t.Fatalf("the one before became\n%v\nfrom\n%v", still, before)
			}
			z = after
		}
	})
}

func TestANewReplicaKeepsTheRecordsOfTheOthers(t *testing.T) {
	c := Container{Service: "shop/client", Addresses: onShop(9)}
	networks, two := webShop(2)
	_, three := webShop(3)
	before := newZone(c, networks, two)
	after := before.Next(c, networks, three, new(Changes))
	if before.meanings("web.1")[0].answer != after.meanings("web.1")[0].answer {
		t.Error("the record of web.1 was computed again")
	}
}

// webShop is a network with a service web that has that many replicas.
func webShop(replicas int) ([]swarm.AssignedNetwork, []swarm.AssignedService) {
	web := swarm.AssignedService{ID: "shop/web", Mode: swarm.VIP, VIPs: onShop(2)}
	for i := 1; i <= replicas; i++ {
		web.Backends = append(web.Backends, swarm.Backend{Task: swarm.TaskID(fmt.Sprintf("shop/web.%d.aaaaaa", i)), Slot: i, Addresses: onShop(10 + i)})
	}
	return []swarm.AssignedNetwork{{ID: "shop/default", Subnet: "10.20.0.0/24", Gateway: "10.20.0.1"}}, []swarm.AssignedService{web}
}

func onShop(ip int) []swarm.Address {
	return []swarm.Address{{Network: "shop/default", IP: fmt.Sprintf("10.20.0.%d", ip)}}
}

// changeAService adds, changes or removes one of six that share names.
func changeAService(t *rapid.T, services map[swarm.ServiceID]swarm.AssignedService) {
	n := rapid.IntRange(0, 5).Draw(t, "service")
	id := swarm.ServiceID([]string{"shop/web", "blog/web", "shop/db", "mail/db", "mail/web", "blog/api"}[n])
	s := swarm.AssignedService{ID: id, Mode: swarm.VIP, VIPs: onShop(10 + n)}
	for i := range rapid.IntRange(0, 4).Draw(t, "tasks") {
		slot := i/2 + 1
		b := swarm.Backend{Task: swarm.TaskID(fmt.Sprintf("%s.%d.a%d", id, slot, i)), Slot: slot}
		b.Addresses = onShop(100 + 10*n + rapid.SampledFrom([]int{i, 9}).Draw(t, "address"))
		b.Hostname = rapid.SampledFrom([]string{"", "db"}).Draw(t, "hostname")
		if rapid.Bool().Draw(t, "backend") {
			s.Backends = append(s.Backends, b)
		}
		if rapid.Bool().Draw(t, "named") {
			s.Named = append(s.Named, b)
		}
	}
	if rapid.IntRange(0, 3).Draw(t, "ports") == 3 {
		s.PortNames = make([]swarm.PortName, 1)
	}
	if rapid.Bool().Draw(t, "alias") {
		s.Aliases = []swarm.Alias{{Network: "shop/default", Name: "db"}}
	}
	services[id] = s
	if rapid.IntRange(0, 3).Draw(t, "gone") == 0 {
		delete(services, id)
	}
}

// picked is all that a zone answers.
func picked(z *Zone) map[string]string {
	all := map[string]string{}
	for name := range z.names.All() {
		a, _ := z.find(name)
		all[name] = fmt.Sprint(a)
	}
	for ip := range z.owners.All() {
		by, _ := z.owners.Get(ip)
		all[ip.String()] = fmt.Sprint(by)
	}
	return all
}
