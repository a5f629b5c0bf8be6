package router

import (
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// TestConnectionLimitAppliesToHTTP2 checks that idle connections are evicted at the limit, so that
// new clients are still served.
func TestConnectionLimitAppliesToHTTP2(t *testing.T) {
	const limit = 20
	h := newHarness(t, func(f *frontend) { f.maxClients = limit })
	h.table.Certificates = []Certificate{selfSignedCert(t, host)}
	h.addRoute(host, nil, startUpstream(t, respondWith("hello")))
	open := func() int {
		h.frontend.mu.Lock()
		defer h.frontend.mu.Unlock()
		return len(h.clients)
	}
	for range 3 * limit {
		served := false
		for start := time.Now(); !served && time.Since(start) < 5*time.Second; time.Sleep(5 * time.Millisecond) {
			resp, err := h.client(true).Get("https://" + host)
			if served = err == nil; served {
				_, _ = io.Copy(io.Discard, resp.Body)
				resp.Body.Close()
			}
		}
		if !served {
			t.Fatalf("new client was not served; %d connections are open", open())
		}
	}
	if n := open(); n == 0 || n > limit {
		t.Errorf("got %d tracked connections, want between 1 and the limit", n)
	}
}

func TestStalledHTTP2BodyTimesOut(t *testing.T) {
	h := newHarness(t)
	h.table.Certificates = []Certificate{selfSignedCert(t, host)}
	var calls atomic.Int64
	h.addRoute(host, func(r *swarm.Route) { r.IdleTimeout = 100 * time.Millisecond }, startUpstream(t, func(_ http.ResponseWriter, req *http.Request) {
		calls.Add(1)
		_, _ = io.Copy(io.Discard, req.Body)
	}))
	for length, wantCalls := range map[int64]int64{1000: 0, 100_000: 1, -1: 1} {
		calls.Store(0)
		body, pw := io.Pipe()
		req, _ := http.NewRequest(http.MethodPost, "https://"+host, body)
		req.ContentLength = length
		go func() { _, _ = io.WriteString(pw, "x") }()
		c := h.client(true)
		c.Timeout = 5 * time.Second
		resp, err := c.Do(req)
		if err != nil {
			t.Errorf("%d bytes: %v", length, err)
			continue
		}
		resp.Body.Close()
		pw.Close()
		if resp.StatusCode != http.StatusRequestTimeout || calls.Load() != wantCalls {
			t.Errorf("%d bytes: got status %d with %d upstream requests, want 408", length, resp.StatusCode, calls.Load())
		}
	}
}
