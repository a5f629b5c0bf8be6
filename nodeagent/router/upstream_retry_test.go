package router

import (
	"bufio"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/internal/testutil"
	"github.com/gitswarm/gitswarm/swarm"
)

// TestPostRacingIdleCloseIsNotDuplicated races requests against the upstream closing idle
// connections. A POST that arrives just before the close fails, and every other is handled once.
func TestPostRacingIdleCloseIsNotDuplicated(t *testing.T) {
	t.Parallel()
	var handled, sent atomic.Int64
	replica := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		handled.Add(1)
		_, _ = io.Copy(w, req.Body)
	}))
	replica.Config.IdleTimeout = 5 * time.Millisecond
	replica.Start()
	defer replica.Close()
	h := newHarness(t)
	h.addRoute(host, nil, replica.Listener.Addr().String())
	var clients sync.WaitGroup
	for range 8 {
		clients.Go(func() {
			c := h.client(false)
			for n := range 100 {
				time.Sleep(4500*time.Microsecond + time.Duration(rand.IntN(1000))*time.Microsecond)
				resp, err := c.Post("http://"+host, "text/plain", strings.NewReader(fmt.Sprint(n)))
				if err != nil {
					t.Error(err)
					return
				}
				if body, _ := io.ReadAll(resp.Body); string(body) == fmt.Sprint(n) {
					sent.Add(1)
				} else if resp.StatusCode != http.StatusBadGateway {
					t.Errorf("got %d %q, want body %d", resp.StatusCode, body, n)
				}
				resp.Body.Close()
			}
		})
	}
	clients.Wait()
	if sent.Load() != handled.Load() || sent.Load() == 0 {
		t.Errorf("%d requests succeeded, upstream handled %d", sent.Load(), handled.Load())
	}
}

// ageIdleConns adds d to the idle time of the only replica's pooled connections. A negative d keeps
// them fresh however slow the machine is.
func (h *harness) ageIdleConns(d time.Duration) {
	pool := &h.onlyReplica().conns
	pool.mu.Lock()
	defer pool.mu.Unlock()
	for _, uc := range pool.idle {
		uc.lastUsed -= int64(d)
	}
}

// TestPostAvoidsStaleTLSConnection checks that the router does not reuse a connection that the
// upstream may be about to close. Many servers have idle timeouts as short as two seconds.
func TestPostAvoidsStaleTLSConnection(t *testing.T) {
	var connections atomic.Int64
	replica := httptest.NewUnstartedServer(respondWith("done"))
	replica.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			connections.Add(1)
		}
	}
	replica.StartTLS()
	defer replica.Close()
	h := newHarness(t)
	h.addRoute(host, func(r *swarm.Route) { r.Scheme = swarm.SchemeHTTPS }, replica.Listener.Addr().String())
	for _, tt := range []struct {
		idle time.Duration
		want int64
	}{{0, 2}, {-time.Hour, 2}, {maxIdleNonReplayable, 3}} { // the first connection only offers HTTP/2
		h.ageIdleConns(tt.idle)
		h.sendRaw("POST / HTTP/1.0\r\nHost: " + host + "\r\n\r\n") // returns once the connection is back in the pool
		if n := connections.Load(); n != tt.want {
			t.Errorf("after %s: upstream saw %d connections, want %d", tt.idle, n, tt.want)
		}
	}
}

// TestReceivedPostIsNotRetried checks that a POST that reached the upstream is not retried, while a
// GET is retried once.
func TestReceivedPostIsNotRetried(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	var seen atomic.Int64
	go func() {
		for {
			c, err := listener.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				for in := bufio.NewReader(c); ; {
					req, err := http.ReadRequest(in)
					if err != nil {
						return
					}
					_, _ = io.Copy(io.Discard, req.Body)
					if req.URL.Path == "/die" {
						seen.Add(1)
						return
					}
					_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
				}
			}()
		}
	}()
	h := newHarness(t)
	h.addRoute(host, nil, listener.Addr().String())
	c := h.client(false)
	for method, want := range map[string]int64{http.MethodPost: 1, http.MethodGet: 2} {
		if status, _ := h.get(c, "http://"+host); status != http.StatusOK { // puts an idle connection in the pool
			t.Fatal(status)
		}
		seen.Store(0)
		req, _ := http.NewRequest(method, "http://"+host+"/die", nil)
		resp, err := c.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode != http.StatusBadGateway || seen.Load() != want {
			t.Errorf("%s: got status %d after %d attempts, want 502 after %d", method, resp.StatusCode, seen.Load(), want)
		}
	}
}

// TestRequestsWaitForReplacementReplica simulates a stop-first update of a single replica: the pool
// is briefly empty, and the new replica is not listening at first.
func TestRequestsWaitForReplacementReplica(t *testing.T) {
	h := newHarness(t)
	h.addRoute(host, nil)
	responses := h.queue(3)
	address, start := delayedUpstream(t, respondWith("there"))
	h.table.Targets[0].Replicas = tasks(address)
	h.apply()
	testutil.Await(t, "a refused connection", func() bool { return h.onlyReplica().dialFailures.Load() > 0 })
	start()
	for range 3 {
		if got := <-responses; got != "200 there" {
			t.Errorf("got %q, want 200 there", got)
		}
	}

	h.table.Targets[0].Replicas = nil
	h.apply()
	longAgo := &replicaSet{emptySince: time.Now().Add(-replicaWaitTimeout), changed: make(chan struct{})}
	h.current.Load().routes[0].pool.current.Store(longAgo)
	if status, body := h.get(h.client(false), "http://"+host); status != http.StatusServiceUnavailable {
		t.Errorf("after a long outage: got %d %q, want 503", status, body)
	}
}

// TestWaitingRequestSurvivesStackRename simulates a rename: the replica is unreachable while its
// network is recreated, and the next table lists the same task under another service.
func TestWaitingRequestSurvivesStackRename(t *testing.T) {
	h := newHarness(t)
	address, start := delayedUpstream(t, respondWith("there"))
	h.addRoute(host, nil, address)
	responses := h.queue(1)
	h.table.Routes[0].Stack, h.table.Routes[0].Service = "store", "store/web"
	h.table.Targets[0].Service = "store/web"
	h.apply()
	start()
	if got := <-responses; got != "200 there" {
		t.Errorf("got %q, want 200 there", got)
	}
}

// TestProxiedResponseMatchesDirectResponse compares responses through the router with responses
// straight from the upstream.
func TestProxiedResponseMatchesDirectResponse(t *testing.T) {
	resp := func(w http.ResponseWriter, req *http.Request) {
		var status int
		_, _ = fmt.Sscanf(req.URL.Path, "/%d", &status)
		w.Header()["Set-Cookie"] = []string{"a=1", "b=2"}
		w.Header().Set("X-Odd", "ä \t\"")
		w.Header().Set("Date", "Mon, 02 Jan 2006 15:04:05 GMT")
		if req.URL.Query().Has("typed") {
			w.Header().Set("Content-Type", "text/x")
		}
		if req.URL.Query().Has("sized") {
			w.Header().Set("Content-Length", "4")
		}
		w.WriteHeader(status)
		if status != 204 && status != 304 {
			_, _ = io.WriteString(w, "text")
		}
	}
	replica := startUpstream(t, resp)
	h := newHarness(t)
	h.table.Certificates = []Certificate{selfSignedCert(t, host)}
	h.addRoute(host, nil, replica)
	fetch := func(c *http.Client, method, url string) string {
		req, _ := http.NewRequest(method, url, nil)
		resp, err := c.Do(req)
		if err != nil {
			return err.Error()
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		for name := range maps.Clone(resp.Header) {
			if name == "Connection" || name == "Content-Length" {
				resp.Header.Del(name)
			}
		}
		return fmt.Sprintf("%d %q %v %v %d", resp.StatusCode, body, err, resp.Header, resp.ContentLength)
	}
	for name, c := range map[string]*http.Client{"http": h.client(false), "https": h.client(false), "HTTP/2": h.client(true)} {
		url := "https://" + host
		if name == "http" {
			url = "http://" + host
		}
		for _, method := range []string{"GET", "HEAD", "POST", "DELETE"} {
			for _, status := range []int{200, 204, 206, 304, 302, 404, 500} {
				for _, query := range []string{"", "?typed", "?sized&typed"} {
					path := fmt.Sprintf("/%d%s", status, query)
					if got, want := fetch(c, method, url+path), fetch(http.DefaultClient, method, "http://"+replica+path); got != want {
						t.Errorf("%s %s over %s:\n got %s\nwant %s", method, path, name, got, want)
					}
				}
			}
		}
	}
}

// TestStreamedBodyAvoidsIdleConnection checks that a request that cannot be retried does not use a
// connection that has been idle, since its node may have failed.
func TestStreamedBodyAvoidsIdleConnection(t *testing.T) {
	h := newHarness(t)
	h.addRoute(host, nil, startUpstream(t, func(w http.ResponseWriter, req *http.Request) {
		_, _ = io.Copy(io.Discard, req.Body)
		_, _ = io.WriteString(w, req.RemoteAddr)
	}))
	_, before, _ := strings.Cut(h.getAndRelease(), "\r\n\r\n")
	h.ageIdleConns(maxIdleStreaming)
	resp, err := h.client(false).Post("http://"+host, "text/plain", strings.NewReader(string(testPayload(100_000))))
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if after, err := io.ReadAll(resp.Body); err != nil || string(after) == before {
		t.Errorf("request reused the idle connection: %s, %v", after, err)
	}
}
