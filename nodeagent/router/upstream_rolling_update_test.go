package router

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// TestRollingUpdateDropsNoRequests kills each old replica abruptly, like a container, as soon as it
// has no requests in flight.
func TestRollingUpdateDropsNoRequests(t *testing.T) {
	h := newHarness(t)
	h.table.Certificates = []Certificate{selfSignedCert(t, "*.example.org")}
	hosts := []string{"a.example.org", "b.example.org"}
	replicas := map[string][]*httptest.Server{}
	start := func(host string) *httptest.Server {
		return httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			body, _ := io.ReadAll(req.Body)
			time.Sleep(time.Duration(rand.IntN(3)) * time.Millisecond)
			fmt.Fprintf(w, "%s %d", host, len(body))
		}))
	}
	for _, host := range hosts {
		for range 3 {
			replicas[host] = append(replicas[host], start(host))
		}
		h.addRoute(host, nil, addressesOf(replicas[host])...)
	}

	ctx, stop := context.WithTimeout(t.Context(), 2*time.Minute)
	defer stop()
	var sent, replaced atomic.Int64
	var clients sync.WaitGroup
	for i := range 12 {
		clients.Go(func() {
			client := h.client(i%3 == 0)
			for n := 0; ctx.Err() == nil; n++ {
				host, body := hosts[n%2], bytes.Repeat([]byte("x"), []int{0, 10, 40000}[n%3])
				resp, err := client.Post("https://"+host+"/", "text/plain", bytes.NewReader(body))
				if err != nil {
					t.Error(err)
					return
				}
				text, err := io.ReadAll(resp.Body)
				resp.Body.Close()
				if want := fmt.Sprintf("%s %d", host, len(body)); err != nil || string(text) != want {
					t.Errorf("got %d %q, %v; want %q", resp.StatusCode, text, err, want)
				}
				sent.Add(1)
				if n%50 == 49 {
					client.CloseIdleConnections()
				}
			}
		})
	}
	for sent.Load() < 500 || replaced.Load() < 20 {
		if ctx.Err() != nil || t.Failed() {
			t.Errorf("gave up after %d requests and %d replaced replicas", sent.Load(), replaced.Load())
			break
		}
		host := hosts[rand.IntN(2)]
		slot := rand.IntN(3)
		old := replicas[host][slot]
		inFlight := h.inFlight(addressesOf(replicas[host])[slot])
		replicas[host][slot] = start(host)
		for i := range h.table.Targets {
			if string(h.table.Targets[i].Service) == host {
				h.table.Targets[i].Replicas = tasks(addressesOf(replicas[host])...)
			}
		}
		h.apply()
		for inFlight.Load() > 0 {
			time.Sleep(time.Millisecond)
		}
		old.CloseClientConnections()
		old.Close()
		replaced.Add(1)
	}
	stop()
	clients.Wait()
	for _, all := range replicas {
		for _, server := range all {
			server.Close()
		}
	}
}

func addressesOf(replicas []*httptest.Server) (all []string) {
	for _, server := range replicas {
		all = append(all, strings.TrimPrefix(server.URL, "http://"))
	}
	return all
}

// TestReplicaSchemeOverridesRouteScheme covers a rollout from HTTP to HTTPS, during which replicas
// of the old revision must still be called over HTTP.
func TestReplicaSchemeOverridesRouteScheme(t *testing.T) {
	secure := httptest.NewTLSServer(respondWith("new"))
	t.Cleanup(secure.Close)
	h := newHarness(t)
	h.addRoute(host, func(r *swarm.Route) { r.Scheme = swarm.SchemeHTTPS }, strings.TrimPrefix(secure.URL, "https://"), "http://"+startUpstream(t, respondWith("old")))
	seen, c := map[string]int{}, h.client(false)
	for range 10 {
		status, text := h.get(c, "http://"+host+"/")
		seen[fmt.Sprint(status, " ", text)]++
	}
	if seen["200 new"] == 0 || seen["200 old"] == 0 || len(seen) != 2 {
		t.Errorf("got responses %v, want 200 from both the old and the new replica", seen)
	}
}
