package dns

import (
	"fmt"
	"strings"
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

func TestNamesFromSwarmsTemplatesResolveToTheirTask(t *testing.T) {
	on := func(host int) []swarm.Address {
		return []swarm.Address{{Network: "shop/default", IP: fmt.Sprint("10.0.1.", host)}}
	}
	long := strings.Repeat("long", 14)
	for title, task := range map[string]struct {
		service, id  string
		slot, listed int
	}{
		"replica":             {"web", "web.2.k3x9q2", 2, 2},
		"slot is shared":      {"web", "web.2.k3x9q2", 2, 0},
		"global service":      {"agent", "agent.k3x9q2", 0, 0},
		"one-off command":     {"web", "web.run.1f2e", 0, 0},
		"punctuation in name": {"My_api.v2", "My_api.v2.12.k3x9q2", 12, 12},
		"truncated hostname":  {long, long + ".1.k3x9q2", 1, 1},
	} {
		backend := swarm.Backend{Task: swarm.TaskID("shop/" + task.id), Slot: task.listed, Node: "N1", Addresses: on(11)}
		z := newZone(Container{Service: "blog/app", Addresses: on(9)}, []swarm.AssignedNetwork{{ID: "shop/default"}},
			[]swarm.AssignedService{{ID: swarm.NewServiceID("shop", task.service), Named: []swarm.Backend{backend}}})
		values := swarm.TemplateValues{Task: backend.Task, Slot: task.slot, Node: backend.Node}
		for template, want := range map[string]string{
			"{{.Task.Name}}": "[10.0.1.11]",
			"shop_SERVICE.{{.Task.Slot}}.{{.Task.ID}}":              "[10.0.1.11]",
			"shop_SERVICE.{{.Task.Slot}}.{{.Task.ID}}.shop_default": "[10.0.1.11]",
			"SERVICE.{{.Task.Slot}}.{{.Task.ID}}":                   "[10.0.1.11]",
			"shop_SERVICE.7.{{.Task.ID}}":                           "[]",
			"blog_SERVICE.{{.Task.Slot}}.{{.Task.ID}}":              "[]",
		} {
			if task.service == long && want == "[]" {
				continue // a truncated hostname alone identifies its task
			}
			name := strings.ToLower(values.Fill(strings.Replace(template, "SERVICE", task.service, 1)))
			if found, _ := z.find(name); fmt.Sprint(found.addresses) != want {
				t.Errorf("%s: %s: got %v, want %s", title, name, found.addresses, want)
			}
		}
	}
}
