package network

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

// newRestrictedShop has a database that web alone may call, on a network of the shop's
// stack, and a strict network that stacks share.
func newRestrictedShop(t *testing.T) *lab {
	l := newLab(t)
	l.dualOutside()
	l.config = parseConfig(t, `
		network shop/default 10.20.0.0/24 10.20.0.1 fd00:20::/64
		network infra/shared 10.21.0.0/24 10.21.0.1 strict
		task shop/web.1.aaaaaa shop/default=10.20.0.11 infra/shared=10.21.0.11
		task shop/db.1.aaaaaa shop/default=10.20.0.12 only shop/web
		task shop/mail.1.aaaaaa shop/default=10.20.0.13
		task blog/web.1.aaaaaa infra/shared=10.21.0.14
		task infra/api.1.aaaaaa infra/shared=10.21.0.15 only blog/*
		service shop/web shop/default=10.20.0.2 infra/shared=10.21.0.2 shop/web.1.aaaaaa
		service shop/db shop/default=10.20.0.3 8090:80/tcp 8090:80/udp shop/db.1.aaaaaa
		service infra/api infra/shared=10.21.0.3 infra/api.1.aaaaaa`)
	l.config.Upstream = []string{"127.0.0.1:9"} // nobody
	l.set()
	for _, e := range l.config.Endpoints {
		l.serve(string(e.Task), 80)
	}
	return l
}

const (
	database = "shop/db.1.aaaaaa"
	mailer   = "shop/mail.1.aaaaaa"
	blogger  = "blog/web.1.aaaaaa"
)

// reaches holds who gets an answer from whom, by TCP and UDP. Who gets none must
// hear so at once.
func (l *lab) reaches(want bool, from, to string) {
	l.t.Helper()
	for _, network := range []string{"tcp", "udp"} {
		name, _, err := l.askAtOnce(from, network, to)
		if (err == nil) != want {
			l.t.Errorf("%s from %s to %s: %q, %v", network, from, to, name, err)
		}
	}
}

func TestOnlyCallersConnect(t *testing.T) {
	t.Parallel()
	l := newRestrictedShop(t)
	for _, to := range []string{"10.20.0.3:80", "10.20.0.12:80"} { // by its virtual address, and its own
		l.reaches(true, web(1), to)
		l.reaches(false, mailer, to)
		l.reaches(true, database, to) // itself
	}
	l.reaches(true, mailer, "10.20.0.2:80")   // web says nothing of callers
	l.reaches(false, blogger, "10.21.0.2:80") // but this network is strict
	l.reaches(true, blogger, "10.21.0.3:80")
	l.reaches(false, web(1), "10.21.0.3:80")
	l.reaches(true, database, "10.20.0.13:80") // who is closed may call others
}

func TestPublishedPortsAreOpenUnlessTheServiceSaysOtherwise(t *testing.T) {
	t.Parallel()
	l := newRestrictedShop(t)
	for _, open := range []bool{true, false} {
		l.config.Endpoints[1].Callers.Unpublished = !open
		l.set()
		for _, from := range []string{"outside", mailer, "host"} {
			l.reaches(open, from, hostAddress+":8090")
			l.reaches(open, from, "[fd99::1]:8090")
		}
		l.reaches(true, web(1), "10.20.0.3:80")
	}
}

// TestNobodyConnectsWhileCallersAreUnknown: a service whose callers nobody has
// named yet is closed.
func TestNobodyConnectsWhileCallersAreUnknown(t *testing.T) {
	t.Parallel()
	l := newRestrictedShop(t)
	l.config.Endpoints[1].Callers = swarm.Callers{Limited: true}
	l.set()
	l.reaches(false, web(1), "10.20.0.3:80")
}

// TestACallerIsLetInOnceItIsKnown: one that began on another node a moment ago,
// of which this node has not heard yet, has no connection that fails.
func TestACallerIsLetInOnceItIsKnown(t *testing.T) {
	t.Parallel()
	m := newCluster(t, 2)
	m.config = shop(1)
	m.config.Endpoints[0].Callers = swarm.Callers{Limited: true, Services: []swarm.ServiceID{"shop/client"}}
	m.where[client] = 1
	m.settle()
	m.serve(web(1), 80)
	known := m.lab.config.Neighbors
	m.lab.config.Neighbors = nil
	m.set()

	answered := make(chan error, 1)
	go func() {
		_, _, err := m.hosts[1].ask(client, "tcp", "10.20.0.11:80")
		answered <- err
	}()
	m.eventually(func() string {
		if waiting := m.hosts[1].run(client, "ss", "-tnH", "state", "syn-sent"); !strings.Contains(waiting, "10.20.0.11:80") {
			return "the first packet was not sent: " + waiting
		}
		return ""
	})
	m.lab.config.Neighbors = known
	m.set()
	if err := <-answered; err != nil {
		t.Errorf("a caller that came before its name: %v", err)
	}
}

func TestConnectionsThatAreThereGoOn(t *testing.T) {
	t.Parallel()
	l := newRestrictedShop(t)
	conn, err := l.dial(web(1), "tcp", "10.20.0.3:80")
	check(t, err)
	defer conn.Close()
	_, _, err = converse(conn)
	check(t, err)
	l.config.Endpoints[1].Callers.Services = nil
	l.set()
	l.reaches(false, web(1), "10.20.0.3:80")
	if name, _, err := converse(conn); err != nil || name != database {
		t.Errorf("it ended: %q, %v", name, err)
	}
}

func TestCallersOnOtherNodesAreKnown(t *testing.T) {
	t.Parallel()
	m := newShopCluster(t, false)
	at := func(ip string) []swarm.Address { return []swarm.Address{{Network: "shop/default", IP: ip}} }
	m.config.Endpoints = append(m.config.Endpoints,
		Endpoint{Task: "shop/db.1.aaaaaa", Service: "shop/db", Addresses: at("10.20.0.50"), Callers: swarm.Callers{Limited: true, Services: []swarm.ServiceID{"shop/web"}}})
	m.where[database] = 1
	m.settle()
	m.home(database).serve(database, 80)
	for i := 1; i <= 3; i++ {
		m.home(web(i)).reaches(true, web(i), "10.20.0.50:80")
	}
	m.reaches(false, client, "10.20.0.50:80")
}
