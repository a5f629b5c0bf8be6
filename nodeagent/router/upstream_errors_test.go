package router

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/internal/testutil"
	"github.com/gitswarm/gitswarm/swarm"
)

// respondRaw returns a handler that writes text to the connection and closes it.
func respondRaw(text string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		if c, _, err := http.NewResponseController(w).Hijack(); err == nil {
			_, _ = io.WriteString(c, text)
			_ = c.Close()
		}
	}
}

const switchingProtocols = "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: echo\r\n\r\n"

func TestUpstreamFailuresMapToStatusCodes(t *testing.T) {
	const get, post = "GET / HTTP/1.1\r\nHost: " + host + "\r\nConnection: close\r\n", "POST / HTTP/1.1\r\nHost: " + host + "\r\nConnection: close\r\n"
	const chunked = post + "Transfer-Encoding: chunked\r\n\r\n"
	hang := func(_ http.ResponseWriter, req *http.Request) {
		_, _ = io.Copy(io.Discard, req.Body)
		<-req.Context().Done()
	}
	abort := func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }
	for _, scheme := range []swarm.RouteScheme{swarm.SchemeHTTP, swarm.SchemeH2C} {
		for _, tt := range []struct {
			name, request string
			route         swarm.Route
			handler       http.HandlerFunc
			want          string
		}{
			{"timeout", get + "\r\n", swarm.Route{Timeout: 20 * time.Millisecond}, hang, "504"},
			{"connection lost", post + "Content-Length: 1\r\n\r\nx", swarm.Route{}, abort, "502"},
			{"body too large", chunked + "5\r\nhello\r\n0\r\n\r\n", swarm.Route{MaxBody: 4}, hang, "413"},
			{"body at limit", chunked + "4\r\nfour\r\n0\r\n\r\n", swarm.Route{MaxBody: 4}, func(_ http.ResponseWriter, req *http.Request) { _, _ = io.ReadAll(req.Body) }, "200"},
			{"body malformed", chunked + "1\r\nx\r\nzz\r\n", swarm.Route{}, hang, "400"},
		} {
			t.Run(string(scheme)+"/"+tt.name, func(t *testing.T) {
				h := newHarness(t)
				h.addRoute(host, func(r *swarm.Route) { r.Scheme, r.Timeout, r.MaxBody = scheme, tt.route.Timeout, tt.route.MaxBody }, startTrackedUpstream(t, scheme, tt.handler).address)
				if got := h.sendRaw(tt.request); !strings.HasPrefix(got, "HTTP/1.1 "+tt.want) {
					t.Errorf("got %q, want status %s", got, tt.want)
				}
				if r := h.onlyReplica(); r.ejectedUntil.Load() != 0 {
					t.Error("a replica that accepts connections was ejected")
				}
			})
		}
	}
}

func TestUnreachableReplicaFailsFastOnceOutageIsOld(t *testing.T) {
	for _, scheme := range []swarm.RouteScheme{swarm.SchemeHTTP, swarm.SchemeH2C} {
		h := newHarness(t)
		h.addRoute(host, func(r *swarm.Route) { r.Scheme = scheme }, testutil.ReservePort(t).String())
		h.current.Load().routes[0].pool.current.Load().emptySince = time.Now().Add(-replicaWaitTimeout)
		h.onlyReplica().failingSince.Store(time.Now().Add(-replicaWaitTimeout).UnixNano())
		if got := h.getAndRelease(); !strings.HasPrefix(got, "HTTP/1.1 502") || !strings.Contains(got, "not accepting connections") || h.onlyReplica().dialFailures.Load() != 1 {
			t.Errorf("%s: got %q after %d dials, want 502 after one", scheme, got, h.onlyReplica().dialFailures.Load())
		}
		if found := h.explain("http://" + host); len(found.Replicas) != 1 || found.Replicas[0].Trouble != "is not accepting connections" {
			t.Errorf("%s: explain = %+v, want the replica reported as unreachable", scheme, found)
		}
	}
}

func TestResponseIsFramedForTheClient(t *testing.T) {
	const stream = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n1\r\nc\r\n0\r\n\r\n"
	const keepAlive = "GET / HTTP/1.0\r\nHost: " + host + "\r\nConnection: keep-alive\r\n\r\n"
	const last = "GET / HTTP/1.1\r\nHost: " + host + "\r\nConnection: close\r\n\r\n"
	for _, tt := range []struct{ request, upstream, want string }{
		{keepAlive, stream, "HTTP/1.1 200 OK\r\nConnection: close\r\n\r\nabc"},
		{keepAlive + last, "HTTP/1.0 204 No Content\r\nContent-Length: 0\r\n\r\n", "HTTP/1.1 204 No Content\r\nConnection: keep-alive\r\n\r\nHTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n"},
		{last, "HTTP/1.1 426 Upgrade Required\r\nConnection: Upgrade\r\nUpgrade: h2c\r\nContent-Length: 0\r\n\r\n", "Required\r\nConnection: close\r\nContent-Length: 0\r\n\r\n"},
		{last, "not HTTP\r\n\r\n", "invalid HTTP/1.1 response: status line is malformed.\n"},
	} {
		h := newHarness(t)
		h.addRoute(host, nil, startUpstream(t, respondRaw(tt.upstream)))
		if got := regexp.MustCompile("Date: .*\n").ReplaceAllString(h.sendRaw(tt.request), ""); !strings.HasSuffix(got, tt.want) {
			t.Errorf("%q with response %q: got %q, want %q", tt.request, tt.upstream, got, tt.want)
		}
	}
}

// An HTTP/1.0 client would take an orderly close for the end of the body.
func TestTruncatedStreamResetsHTTP10Client(t *testing.T) {
	h := newHarness(t)
	h.addRoute(host, nil, startUpstream(t, respondRaw("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n")))
	c := dialRouter(t, h.plain)
	_, _ = io.WriteString(c, "GET / HTTP/1.0\r\nHost: "+host+"\r\n\r\n")
	if got, err := io.ReadAll(c); err == nil {
		t.Errorf("got %q and an orderly close, want a reset", got)
	}
}

func TestHealthCheckJudgesStatus(t *testing.T) {
	for _, scheme := range []swarm.RouteScheme{swarm.SchemeHTTP, swarm.SchemeHTTPS} {
		upstream := startTrackedUpstream(t, scheme, func(w http.ResponseWriter, req *http.Request) {
			w.WriteHeader(map[string]int{"/200": 200, "/399": 399, "/400": 400}[req.URL.Path])
		})
		for _, tt := range []struct {
			path    string
			status  int
			healthy bool
		}{{"/200", 0, true}, {"/399", 0, true}, {"/400", 0, false}, {"/400", 400, true}, {"/200", 204, false}, {"/%", 0, false}} {
			check := &healthCheck{RouteCheck: swarm.RouteCheck{Path: tt.path, Status: tt.status, Timeout: time.Minute}, route: &route{protocol: scheme}}
			if got := check.probe(t.Context(), &replica{address: upstream.address}); got != tt.healthy {
				t.Errorf("%s: probe with %+v = %v", scheme, tt, got)
			}
		}
	}
}

func TestHealthCheckStopsWithItsReplicaOrRoute(t *testing.T) {
	for name, change := range map[string]func(*Table){
		"replica removed": func(table *Table) { table.Targets[0].Replicas = nil },
		"check removed":   func(table *Table) { table.Routes[0].Route.Check = nil },
	} {
		t.Run(name, func(t *testing.T) {
			h, probes := newHarness(t), make(chan (<-chan struct{}), 10)
			address := startUpstream(t, func(_ http.ResponseWriter, req *http.Request) {
				probes <- req.Context().Done()
				select {
				case <-req.Context().Done():
				case <-t.Context().Done():
				}
			})
			h.addRoute(host, func(r *swarm.Route) { r.Check = &swarm.RouteCheck{Path: "/", Timeout: time.Hour} }, address)
			canceled := receive(t, probes, "a probe")
			change(&h.table)
			h.apply()
			receive(t, canceled, "the probe to be canceled")
		})
	}
}

func TestUnhealthyReplicaIsProbedWithBackoff(t *testing.T) {
	check, r := &healthCheck{RouteCheck: swarm.RouteCheck{Interval: time.Minute}, unhealthy: map[*replica]time.Time{}}, new(replica)
	for _, tt := range []struct {
		at      int64
		healthy bool
		want    time.Duration
	}{{1, false, replicaPollInterval}, {21, false, 2 * time.Second}, {9000, false, time.Minute}, {9001, true, time.Minute}, {9002, false, replicaPollInterval}} {
		if got := check.recordResult(r, tt.healthy, time.Unix(tt.at, 0)); got != tt.want || check.isHealthy(r) != tt.healthy {
			t.Errorf("%+v: next probe in %s, healthy %v", tt, got, check.isHealthy(r))
		}
	}
}

func TestRequestReachesUpstreamUnchanged(t *testing.T) {
	const head = "POST /a%2Cb?c HTTP/1.1\r\nHost: " + host + "\r\nConnection: close\r\n"
	describe := func(w http.ResponseWriter, req *http.Request) {
		body, _ := io.ReadAll(req.Body)
		fmt.Fprint(w, req.RequestURI, " ", string(body), " ", req.Header["User-Agent"], req.Trailer["Sum"])
	}
	for _, tt := range []struct {
		scheme        swarm.RouteScheme
		request, want string
	}{
		{swarm.SchemeHTTP, head + "Transfer-Encoding: chunked\r\n\r\n2\r\nab\r\n0\r\nSum: 1\r\n\r\n", "/a%2Cb?c ab [] [1]"},
		{swarm.SchemeHTTPS, head + "Content-Length: 2\r\n\r\nab", "/a%2Cb?c ab [] []"},
		{swarm.SchemeH2C, head + "User-Agent: curl\r\nContent-Length: 2\r\n\r\nab", "/a%2Cb?c ab [curl] []"},
	} {
		h := newHarness(t)
		h.addRoute(host, func(r *swarm.Route) { r.Scheme, r.MaxBody = tt.scheme, 2 }, startTrackedUpstream(t, tt.scheme, describe).address)
		if got := h.sendRaw(tt.request); !strings.HasSuffix(got, tt.want) {
			t.Errorf("%s: got %q, want the body %q", tt.scheme, got, tt.want)
		}
	}
}

func TestTunnelToHTTPSUpstreamRelaysBothDirections(t *testing.T) {
	h := newHarness(t)
	h.addRoute(host, func(r *swarm.Route) { r.Scheme = swarm.SchemeHTTPS }, startTrackedUpstream(t, swarm.SchemeHTTPS, echoUpgrade).address)
	c, in, err := h.dialUpgraded(false)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_, _ = io.WriteString(c, "ping\n")
	if line, err := in.ReadString('\n'); line != "ping\n" {
		t.Errorf("got %q, %v; want the echo", line, err)
	}
}

func TestInformationalHeadersDoNotLeakIntoFinalResponse(t *testing.T) {
	upstream := respondRaw("HTTP/1.1 103 Early Hints\r\nLink: </a.css>\r\n\r\nHTTP/1.1 204 No Content\r\n\r\n")
	forEachProtocol(t, upstream, nil, func(t *testing.T, _ *harness, c *http.Client, url string) {
		resp, err := c.Get(url)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusNoContent || resp.Header["Link"] != nil {
			t.Errorf("got %d %v, want 204 without a Link header", resp.StatusCode, resp.Header)
		}
	})
}

func TestUnsolicitedContinueIsIgnored(t *testing.T) {
	h := newHarness(t)
	h.addRoute(host, nil, startUpstream(t, respondRaw("HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 204 No Content\r\n\r\n")))
	if got := h.getAndRelease(); !strings.HasPrefix(got, "HTTP/1.1 204") {
		t.Errorf("got %q, want only the final response", got)
	}
}
