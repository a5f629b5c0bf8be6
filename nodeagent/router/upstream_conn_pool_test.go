package router

import (
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// receive returns the next value from c, and fails the test if none arrives.
func receive[T any](t *testing.T, c <-chan T, what string) (value T) {
	t.Helper()
	select {
	case value = <-c:
	case <-time.After(time.Minute):
		t.Fatal("timed out waiting for " + what)
	}
	return value
}

// trackedUpstream is a test server that reports on its connections.
type trackedUpstream struct {
	address string
	opened  atomic.Int32
	closed  chan struct{} // receives a value for each closed connection
}

func startTrackedUpstream(t *testing.T, scheme swarm.RouteScheme, handler http.HandlerFunc) *trackedUpstream {
	s := httptest.NewUnstartedServer(handler)
	u := &trackedUpstream{address: s.Listener.Addr().String(), closed: make(chan struct{}, 100)}
	s.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			u.opened.Add(1)
		} else if state == http.StateClosed {
			u.closed <- struct{}{}
		}
	}
	if scheme == swarm.SchemeH2C {
		s.Config.Protocols = new(http.Protocols)
		s.Config.Protocols.SetUnencryptedHTTP2(true)
	}
	if scheme == swarm.SchemeHTTPS {
		s.StartTLS()
	} else {
		s.Start()
	}
	t.Cleanup(s.Close)
	return u
}

// onlyReplica returns the replica of the first route.
func (h *harness) onlyReplica() *replica {
	return h.current.Load().routes[0].pool.current.Load().all[0]
}

// getAndRelease sends a request and returns the response once the router has finished with the
// upstream connection. The router closes the client's connection only after that.
func (h *harness) getAndRelease() string {
	return h.sendRaw("GET / HTTP/1.1\r\nHost: " + host + "\r\nConnection: close\r\n\r\n")
}

func TestConnectionsToRemovedReplicaAreClosed(t *testing.T) {
	removals := map[string]func(*Table){
		"replica removed": func(table *Table) { table.Targets[0].Replicas = nil },
		"target removed":  func(table *Table) { table.Targets = nil },
		"route removed":   func(table *Table) { *table = Table{} },
	}
	for _, scheme := range []swarm.RouteScheme{swarm.SchemeHTTP, swarm.SchemeHTTPS, swarm.SchemeH2C} {
		for name, remove := range removals {
			for _, state := range []string{"idle", "in use"} {
				t.Run(string(scheme)+"/"+name+"/"+state, func(t *testing.T) {
					h, arrived, proceed := newHarness(t), make(chan struct{}, 1), make(chan struct{}, 1)
					upstream := startTrackedUpstream(t, scheme, func(w http.ResponseWriter, req *http.Request) {
						arrived <- struct{}{}
						<-proceed
						respondWith("hello")(w, req)
					})
					h.addRoute(host, func(r *swarm.Route) { r.Scheme = scheme }, upstream.address)
					replica := h.onlyReplica() // keeps the garbage collector from closing its connections
					replica.transport.mu.Lock()
					replica.transport.idleTimeout = time.Hour
					replica.transport.mu.Unlock()
					response := make(chan string, 1)
					go func() { response <- h.getAndRelease() }()
					receive(t, arrived, "the request")
					remove(&h.table)
					if state == "in use" {
						h.apply()
					}
					close(proceed)
					if got := receive(t, response, "the response"); !strings.HasSuffix(got, "hello") {
						t.Errorf("got %q, want the upstream's response", got)
					}
					h.apply()
					receive(t, upstream.closed, "the upstream connection to close")
					if !replica.removed.Load() {
						t.Error("the replica is not marked as removed")
					}
				})
			}
		}
	}
}

func TestIdleConnectionIsReusedUntilItExpires(t *testing.T) {
	h, upstream := newHarness(t), startTrackedUpstream(t, swarm.SchemeHTTP, respondWith("hello"))
	h.addRoute(host, nil, upstream.address)
	start := time.Now()
	h.getAndRelease()
	h.addRoute("www.example.org", nil)
	h.pruneIdleConns(start.Add(idleConnTimeout))
	h.getAndRelease()
	if n := upstream.opened.Load(); n != 1 {
		t.Errorf("two requests opened %d connections, want 1", n)
	}
	h.pruneIdleConns(time.Now().Add(idleConnTimeout + time.Second))
	receive(t, upstream.closed, "the expired connection to close")
	if n := len(h.onlyReplica().conns.idle); n != 0 {
		t.Errorf("the pool still holds %d connections", n)
	}
}

func TestConnectionIsReusedOnlyAfterCleanResponse(t *testing.T) {
	for resp, want := range map[string]int{
		"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok":                      1,
		"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nConnection: close\r\n\r\nok": 0,
		"HTTP/1.0 200 OK\r\nContent-Length: 2\r\n\r\nok":                      0,
		"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok and more":             0,
		"HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nok":                      0,
		switchingProtocols: 0,
	} {
		h := newHarness(t)
		h.addRoute(host, nil, startUpstream(t, respondRaw(resp)))
		got, pool := h.getAndRelease(), &h.onlyReplica().conns
		pool.mu.Lock()
		if len(pool.idle) != want || strings.Contains(got, "101") && resp == switchingProtocols {
			t.Errorf("after %q: client got %q and the pool has %d connections, want %d", resp, got, len(pool.idle), want)
		}
		pool.mu.Unlock()
	}
}

func TestFailedDialsEjectReplicaUntilItResponds(t *testing.T) {
	var p pool
	now := time.Unix(1000, 0)
	p.setTasks(tasks("a", "b"), now)
	a, b := p.current.Load().all[0], p.current.Load().all[1]
	for i, want := range []time.Duration{1, 2, 4, 8, 10} {
		at := now.Add(time.Duration(i))
		a.recordDialFailure(at)
		if got := time.Unix(0, a.ejectedUntil.Load()).Sub(at); got != want*time.Second || a.failingSince.Load() != now.UnixNano() {
			t.Errorf("failure %d: ejected for %s, failing since %d; want %ds, since the first failure", i+1, got, a.failingSince.Load(), want)
		}
	}
	b.inFlight.Store(5)
	if p.pick(now.UnixNano(), nil, nil) != b || p.acquireSticky(a.stickyID, now.UnixNano(), nil) != nil {
		t.Error("an ejected replica was picked although another is available")
	}
	b.recordDialFailure(now)
	if p.pick(now.UnixNano(), nil, nil) != b || p.pick(now.UnixNano(), nil, []*replica{b}) != a {
		t.Error("with all replicas ejected, want the untried one whose backoff ends first")
	}
	a.recordSuccess()
	b.recordSuccess()
	for range 2 {
		if p.pick(now.UnixNano(), nil, nil) != a || a.failingSince.Load() != 0 || a.dialFailures.Load() != 0 {
			t.Error("after a success, want the backoff reset and the least loaded replica picked")
		}
	}
	a.removed.Store(true)
	if p.acquireSticky(a.stickyID, now.UnixNano(), nil) != nil || a.inFlight.Load() != 0 {
		t.Error("a removed replica was acquired or kept its in-flight count")
	}
}
