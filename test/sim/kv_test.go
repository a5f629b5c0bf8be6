package sim

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/kv"
	"github.com/gitswarm/gitswarm/internal/kv/consul"
	"github.com/gitswarm/gitswarm/internal/kv/rpc"
	"github.com/gitswarm/gitswarm/internal/testutil/kvhistory"
)

// kvEvery is the interval between the seeds that also have clients of the key-value store.
const kvEvery = 8

// kvClient is a node's access to the keys of stack shop. It acts as an operator, because the faults
// replace the tasks that a container's requests would depend on.
type kvClient struct{ *rpc.Client }

func (s *sim) newKVClient(name string) kvClient {
	config := rpc.Config{
		Managers: func() (others []string) {
			for _, h := range s.hosts {
				if h.name != name {
					others = append(others, s.network.address(h.name))
				}
			}
			return others
		},
		Dial: func(ctx context.Context, to string) (net.Conn, error) {
			return s.network.dial(ctx, name, to, serviceKV)
		},
	}
	for _, h := range s.hosts {
		if h.name == name {
			config.Local = func() kv.Backend { return h.kv.Load().ForOperator() }
		}
	}
	return kvClient{rpc.NewClient(config)}
}

// Do implements kv.Backend.
func (c kvClient) Do(ctx context.Context, r kv.Request) (kv.Response, error) {
	r.Keyspace = "shop"
	return c.Client.Do(ctx, r)
}

// RoundTrip implements http.RoundTripper.
func (c kvClient) RoundTrip(r *http.Request) (*http.Response, error) {
	response := httptest.NewRecorder()
	consul.Handler(c, "").ServeHTTP(response, r)
	return response.Result(), nil
}

// disturbWithKVClients is disturb with clients on every node, and returns their history. It first
// replaces the leader in three ways, so that no seed passes without a failover.
func (s *sim) disturbWithKVClients() kvhistory.History {
	ctx, stop := context.WithCancel(context.Background())
	histories := make([]kvhistory.History, len(s.nodes))
	var clients sync.WaitGroup
	for i, n := range s.nodes {
		clients.Go(func() {
			client := s.newKVClient(string(n.id))
			defer client.Close()
			histories[i] = kvhistory.Record(ctx, kvhistory.Config{
				Name: string(n.id), Prefix: "key", Seed: s.seed<<8 + uint64(i), Pause: 200 * time.Millisecond, Transport: client,
				Now: func() int64 { return int64(time.Since(s.began)) },
			})
		})
	}
	s.runFor(time.Second)
	for _, fault := range s.leaderFaults() {
		s.replaceLeader(fault)
	}
	s.disturb()
	stop()
	s.calm()
	clients.Wait()
	return slices.Concat(histories...)
}

// verifyHistory must be called outside of virtual time, in which the checker could not time out.
func verifyHistory(t *testing.T, history kvhistory.History) {
	t.Logf("key-value operations: %v", history.Counts())
	if err := history.Verify(); err != nil {
		t.Error(err)
	}
}

// leaderFault makes a leader unavailable until repair is called.
type leaderFault struct {
	name   string
	inject func(leader *host) (repair func())
}

func (s *sim) leaderFaults() []leaderFault {
	return []leaderFault{
		{"cut off", func(h *host) func() {
			links := s.around([]string{h.name})
			s.setLinks(links, silent)
			return func() { s.setLinks(links, sound) }
		}},
		{"killed", func(h *host) func() {
			s.kill(h, true)
			return func() { s.revive(h) }
		}},
		{"paused", func(h *host) func() {
			s.freeze(h.name, true)
			return func() { s.freeze(h.name, false) }
		}},
	}
}

// replaceLeader keeps a fault in place until another manager has led for longer than clients
// need to give up a silent connection, so that the old leader misses their writes.
func (s *sim) replaceLeader(fault leaderFault) {
	s.until("all managers vote", time.Minute, s.whole)
	if s.isBroken() {
		return
	}
	old := s.leader()
	s.say("the leader %s is %s", old.name, fault.name)
	repair := fault.inject(old)
	s.until("another manager leads", time.Minute, func() string {
		if slices.ContainsFunc(s.hosts, func(h *host) bool { return h != old && h.running.Store.LeaderTerm() != 0 }) {
			return ""
		}
		return "none does"
	})
	s.runFor(3 * time.Second)
	s.say("%s is back", old.name)
	repair()
}

func (s *sim) runFor(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); s.step() {
		s.check()
	}
}

// TestSessionNeverExpiresEarly renews a session shortly before it would expire. Only the leader
// knows of that renewal. It is then replaced by a manager whose clock is hours ahead or behind.
func TestSessionNeverExpiresEarly(t *testing.T) {
	const lifetime = 2 * kv.MinTTL
	for i, skew := range []time.Duration{3 * time.Hour, -3 * time.Hour} {
		t.Run(fmt.Sprint(skew), func(t *testing.T) {
			t.Parallel()
			play(t, uint64(i+1), false, func(s *sim) {
				client := s.newKVClient("w1")
				defer client.Close()
				for _, fault := range append(s.leaderFaults(), leaderFault{name: "kept"}) {
					created, err := client.Do(s.t.Context(), kv.Request{Method: kv.CreateSession, Session: kv.Session{TTL: kv.MinTTL}})
					if s.must(err); s.isBroken() {
						return
					}
					session := kv.Session{ID: created.Sessions[0].ID}
					s.runFor(lifetime - time.Second)
					renewed := time.Now()
					_, err = client.Do(s.t.Context(), kv.Request{Method: kv.RenewSession, Session: session})
					s.must(err)
					for _, h := range s.hosts {
						if h != s.leader() || fault.inject == nil {
							h.skew.Add(int64(skew))
						}
					}
					if fault.inject != nil {
						s.replaceLeader(fault)
					}
					s.until("the session expires", 2*lifetime, func() string {
						found, err := client.Do(s.t.Context(), kv.Request{Method: kv.ListSessions, Session: session, Consistency: kv.Consistent})
						if err != nil || len(found.Sessions) > 0 {
							return fmt.Sprint("it exists, or: ", err)
						}
						return ""
					})
					if lived := time.Since(renewed); lived < lifetime {
						s.broke("the leader was %s, and the session expired %s after its renewal; want at least %s", fault.name, lived, lifetime)
					}
				}
			})
		})
	}
}
