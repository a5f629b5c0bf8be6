package network

import (
	"strings"
	"testing"

	"github.com/miekg/dns"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestStartingTasksAreOnlyReachableInternally(t *testing.T) {
	t.Parallel()
	l := newShop(t)
	service := &l.config.Services[0]
	service.Backends, service.Starting = nil, service.Backends[1:2]
	l.set()

	if name, _, err := l.ask(client, "tcp", "10.20.0.2:80"); err != nil || name != web(2) {
		t.Errorf("virtual IP: got %q, %v; want %s", name, err, web(2))
	}
	if got, want := l.lookup(client, "tasks.web", dns.TypeA), "NOERROR 10.20.0.12"; got != want {
		t.Errorf("tasks.web: %s, want %s", got, want)
	}
	if name, _, err := l.ask("outside", "tcp", hostAddress+":8080"); err == nil {
		t.Errorf("published port reached unhealthy task %s", name)
	}
}

func TestServiceNameResolvesToSelfUntilLoadBalanced(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.config = shop(3)
	l.config.Endpoints[0].Replica, l.config.Endpoints[1].Replica = true, true // the third is a one-off command
	l.config.Services[0].Aliases = []swarm.Alias{{Network: "shop/default", Name: "my-web"}}
	all := l.config.Services[0].Backends
	const vip = "10.20.0.2"
	for _, step := range []struct {
		desc     string
		mode     swarm.EndpointMode
		backends []swarm.Backend
		want     map[string]string
	}{
		{"no healthy replicas", swarm.VIP, nil, map[string]string{web(1): "10.20.0.11", web(2): "10.20.0.12", web(3): vip, client: vip}},
		{"one healthy replica", swarm.VIP, all[:1], map[string]string{web(1): "10.20.0.11", web(2): "10.20.0.12", web(3): vip, client: vip}},
		{"two healthy replicas", swarm.VIP, all[:2], map[string]string{web(1): vip, web(2): vip}},
		{"DNS round robin", swarm.DNSRR, all[:1], map[string]string{web(2): "10.20.0.12", client: "10.20.0.11"}},
	} {
		service := l.config.Services[0]
		service.Mode, service.Backends = step.mode, step.backends
		l.config.Services = []swarm.AssignedService{service}
		l.set()
		for from, want := range step.want {
			for name := range strings.FieldsSeq("web my-web shop_web web.shop") {
				if got := l.lookup(from, name, dns.TypeA); got != "NOERROR "+want {
					t.Errorf("%s: lookup from %s of %s = %s, want %s", step.desc, from, name, got, want)
				}
			}
		}
	}
}

func TestAHealthyAliasTakesPrecedenceOverAStartingService(t *testing.T) {
	t.Parallel()
	l := newShop(t)
	restored := l.config.Services[0]
	renamed := swarm.AssignedService{
		ID: "shop/www", Mode: swarm.DNSRR, Backends: restored.Backends[:1],
		Aliases: []swarm.Alias{{Network: "shop/default", Name: "web"}},
	}
	restored.Backends, restored.Starting = nil, restored.Backends[1:2]
	l.config.Services = []swarm.AssignedService{restored, renamed}
	l.set()
	if got, want := l.lookup(client, "web", dns.TypeA), "NOERROR 10.20.0.11"; got != want {
		t.Errorf("web: %s, want %s", got, want)
	}
}
