package router

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/internal/testutil"
	"github.com/gitswarm/gitswarm/swarm"
)

// withHealthCheck adds a health check with the default interval to r.
func withHealthCheck(r *swarm.Route) { r.Check = &swarm.RouteCheck{Path: "/health"} }

// delayedUpstream returns an address that refuses connections at first. Calling the returned
// function starts serving the handler on that address.
func delayedUpstream(t *testing.T, handler http.HandlerFunc) (address string, start func()) {
	t.Helper()
	address = testutil.ReservePort(t).String()
	return address, func() {
		listener, err := net.Listen("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		s := &httptest.Server{Listener: listener, Config: &http.Server{Handler: handler}}
		s.Start()
		t.Cleanup(s.Close)
	}
}

// queue sends n requests and returns once all of them wait for a replica. Each response arrives on
// the channel as its status code and body.
func (h *harness) queue(n int) <-chan string {
	h.t.Helper()
	responses := make(chan string, n)
	for range n {
		go func() {
			head, body, _ := strings.Cut(h.getAndRelease(), "\r\n\r\n")
			responses <- fmt.Sprintf("%.3s %s", strings.TrimPrefix(head, "HTTP/1.1 "), body)
		}()
	}
	testutil.Await(h.t, "requests to be queued", func() bool {
		return testutil.Blocked("router.(*exchange).waitFor")+len(responses) >= n
	})
	return responses
}

// waitForUnhealthy blocks until n replicas of the first route are failing their health check.
func (h *harness) waitForUnhealthy(n int) {
	h.t.Helper()
	check := h.current.Load().routes[0].health
	for start := time.Now(); ; time.Sleep(time.Millisecond) {
		check.mu.RLock()
		found := len(check.unhealthy)
		check.mu.RUnlock()
		if found == n {
			return
		}
		if time.Since(start) > time.Minute {
			h.t.Fatalf("got %d unhealthy replicas, want %d", found, n)
		}
	}
}

// TestRequestsWaitForHealthCheckToPass covers two kinds of starting replica: one is not listening
// yet, and the other responds that it is not ready.
func TestRequestsWaitForHealthCheckToPass(t *testing.T) {
	t.Run("not listening", func(t *testing.T) {
		h := newHarness(t)
		address, start := delayedUpstream(t, respondWith("there"))
		h.addRoute(host, withHealthCheck, address)
		h.waitForUnhealthy(1)
		response := h.queue(1)
		start()
		if got := <-response; got != "200 there" {
			t.Errorf("got %q, want 200 there", got)
		}
	})
	t.Run("not ready", func(t *testing.T) {
		h := newHarness(t)
		var ready atomic.Bool
		h.addRoute(host, withHealthCheck, startUpstream(t, func(w http.ResponseWriter, _ *http.Request) {
			if !ready.Load() {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
		}))
		h.waitForUnhealthy(1)
		response := h.queue(1)
		ready.Store(true)
		if got := <-response; got != "200 " {
			t.Errorf("got %q, want 200", got)
		}
	})
}

// TestRollingUpdateWithHealthCheckDropsNoRequests removes the old replica before the new one
// listens. This can happen because a container without its own health check counts as healthy as
// soon as it starts.
func TestRollingUpdateWithHealthCheckDropsNoRequests(t *testing.T) {
	h := newHarness(t)
	old := startUpstream(t, respondWith("old"))
	next, start := delayedUpstream(t, respondWith("next"))
	h.addRoute(host, withHealthCheck, old)
	h.table.Targets[0].Replicas = tasks(old, next)
	h.apply()
	h.waitForUnhealthy(1)
	h.table.Targets[0].Replicas = tasks(next)
	h.apply()
	responses := h.queue(10)
	start()
	for range 10 {
		if got := <-responses; got != "200 next" {
			t.Errorf("got %q, want 200 next", got)
		}
	}
}

func TestHangingHealthCheckDoesNotBlockOthers(t *testing.T) {
	hanging, err := net.Listen("tcp", "127.0.0.1:0") // the kernel accepts connections, but nothing responds
	if err != nil {
		t.Fatal(err)
	}
	defer hanging.Close()
	h := newHarness(t)
	unhealthy := startUpstream(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) })
	h.addRoute(host, func(r *swarm.Route) { r.Check = &swarm.RouteCheck{Path: "/health", Timeout: time.Hour} }, hanging.Addr().String(), unhealthy)
	h.waitForUnhealthy(1)
}
