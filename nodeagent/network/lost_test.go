package network

import (
	"errors"
	"net"
	"sync"
	"syscall"
	"testing"
	"time"
)

// TestConnectionsToANodeThatIsDownEnd has a node fall silent while clients wait for an
// answer of its replica. They hear soon that none will come, by whatever way they
// reached it; who talks to another replica notices nothing. Nobody does while only the
// managers do not hear the node.
func TestConnectionsToANodeThatIsDownEnd(t *testing.T) { inBoth(t, loseANode) }

func loseANode(t *testing.T, m *cluster) {
	type way struct{ from, to string }
	ways := []way{{client, vip}}
	for _, s := range m.sides() {
		ways = append(ways, way{"outside", at(s.host(0), "8080")}, way{"outside", at(s.host(3), "8080")},
			way{"host", at(s.loopback, "8080")}, way{client, at(s.host(0), "8080")})
	}
	open := map[way]map[string]net.Conn{}
	for _, w := range ways {
		open[w] = map[string]net.Conn{}
		for range 3 {
			conn, err := m.dial(w.from, "tcp", w.to)
			check(t, err)
			defer conn.Close()
			name, _, err := converse(conn)
			check(t, err)
			open[w][name] = conn
		}
	}

	m.down = 1
	service := &m.config.Services[0]
	service.Others, service.Backends = service.Backends[1:2], without(service.Backends, web(2))
	m.settle()
	m.endLost()
	for w, conns := range open {
		if now, _, err := converse(conns[web(2)]); err != nil || now != web(2) {
			t.Errorf("from %s to %s: the node answers, and the connection to it does not: %q, %v", w.from, w.to, now, err)
		}
	}

	m.hosts[1].run("host", "ip", "link", "set", "eth0", "down")
	m.endLost()
	for w, conns := range open {
		check(t, conns[web(2)].SetReadDeadline(time.Now().Add(time.Minute)))
		if _, err := conns[web(2)].Read(make([]byte, 1)); !hasEnded(err) {
			t.Errorf("from %s to %s: still waiting: %v", w.from, w.to, err)
		}
		for _, name := range []string{web(1), web(3)} {
			if now, _, err := converse(conns[name]); err != nil || now != name {
				t.Errorf("from %s to %s: %s is well, but now %q answers (%v)", w.from, w.to, name, now, err)
			}
		}
	}
}

// endLost has every host call nodes that are down, for longer than one may be silent.
func (t *cluster) endLost() {
	t.t.Helper()
	var hosts sync.WaitGroup
	for _, l := range t.hosts {
		hosts.Go(func() {
			for range 3 {
				if err := l.network.EndLost(t.t.Context()); err != nil {
					t.t.Error(err)
				}
				l.network.mu.Lock()
				for node, since := range l.network.silent {
					l.network.silent[node] = since.Add(-silenceLimit / 2)
				}
				l.network.mu.Unlock()
			}
		})
	}
	hosts.Wait()
}

func hasEnded(err error) bool {
	return errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.ECONNABORTED)
}
