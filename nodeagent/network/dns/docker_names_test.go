package dns

import (
	"fmt"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestDockersNamesResolve(t *testing.T) {
	on := func(host int) []swarm.Address {
		return []swarm.Address{{Network: "my-shop/back", IP: fmt.Sprint("10.0.1.", host)}, {Network: "my-shop/default", IP: fmt.Sprint("10.0.2.", host)}}
	}
	z := newZone(Container{Service: "my-shop/app", Addresses: on(9)},
		[]swarm.AssignedNetwork{{ID: "my-shop/back", KnownAs: "db.net"}, {ID: "my-shop/default"}, {ID: "my-shop/other"}},
		[]swarm.AssignedService{{
			ID: "my-shop/web-cache", VIPs: on(2), Aliases: []swarm.Alias{{Network: "my-shop/default", Name: "redis"}},
			Backends: []swarm.Backend{
				{Task: "my-shop/web-cache.1.aaaa", Slot: 1, Addresses: on(11)},
				{Task: "my-shop/web-cache.2.bbbb", Slot: 2, Addresses: on(12)},
			},
		}})
	for name, want := range map[string]string{
		"my-shop-web-cache-2":                      "[10.0.1.12]",
		"my-shop-web-cache-2.my-shop_default":      "[10.0.2.12]",
		"my-shop_web-cache.1.aaaa":                 "[10.0.1.11]",
		"my-shop_web-cache.1.aaaa.my-shop_default": "[10.0.2.11]",
		"web-cache.my-shop_default":                "[10.0.2.2]",
		"web-cache.db.net":                         "[10.0.1.2]",
		"tasks.web-cache.my-shop_default":          "[10.0.2.11 10.0.2.12]",
		"redis.my-shop_default":                    "[10.0.2.2]",
		"redis.my-shop_back":                       "[]",
		"web-cache.my-shop_other":                  "[]",
		"my-shop-web-cache-3":                      "[]",
		"blog-web-cache-1":                         "[]",
	} {
		if found, known := z.find(name); fmt.Sprint(found.addresses) != want || known != (want != "[]") {
			t.Errorf("%s: got %v, %t; want %s", name, found.addresses, known, want)
		}
	}
}
