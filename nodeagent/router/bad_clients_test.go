package router

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// TestRequestSmugglingIsRejected sends malformed and ambiguous requests followed by extra bytes.
// Neither the router nor the upstream may parse those bytes as another request.
func TestRequestSmugglingIsRejected(t *testing.T) {
	h := newHarness(t)
	var seen atomic.Int64
	h.addRoute(host, nil, startUpstream(t, func(w http.ResponseWriter, req *http.Request) {
		if strings.Contains(req.RequestURI, "hidden") {
			t.Errorf("smuggled request reached the upstream: %s", req.RequestURI)
		}
		seen.Add(1)
		_, _ = io.Copy(io.Discard, req.Body)
	}))
	smuggled := "GET /hidden HTTP/1.1\r\nHost: " + host + "\r\n\r\n"
	for head, status := range map[string]string{
		"Content-Length: 6\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n": "400",
		"Transfer-Encoding: xchunked\r\nContent-Length: 4\r\n\r\n":         "501",
		"Transfer-Encoding : chunked\r\nContent-Length: 4\r\n\r\n":         "400",
		"Content-Length: 4\r\nContent-Length: 0\r\n\r\n":                   "400",
		"X: a\nTransfer-Encoding: chunked\r\nContent-Length: 4\r\n\r\n":    "400",
		"Transfer-Encoding: chunked\r\n\r\n4\nabcd\r\n0\r\n\r\n":           "400",
		"Transfer-Encoding: chunked\r\n\r\n1\r\nZZ\r\n0\r\n\r\n":           "400",
		"X: " + strings.Repeat("a", 70_000) + "\r\n\r\n":                   "431",
		strings.Repeat("X: a\r\n", 2000) + "\r\n":                          "400",
		"Connection: " + strings.Repeat("a,", 2000) + "\r\n\r\n":           "400",
		strings.Repeat("X: a\r\n", 20_000) + "\r\n":                        "431",
		"Host: other.example.org\r\n\r\n":                                  "400",
	} {
		resp := h.sendRaw("POST / HTTP/1.1\r\nHost: " + host + "\r\n" + head + smuggled)
		if !strings.HasPrefix(resp, "HTTP/1.1 "+status+" ") || !strings.Contains(resp, "Connection: close") || strings.Count(resp, "HTTP/1.1 ") != 1 {
			t.Errorf("%.100q: got %.200q, want status %s", head, resp, status)
		}
	}
	if resp := h.sendRaw("HELP\r\n\r\n"); !strings.HasPrefix(resp, "HTTP/1.1 400 ") {
		t.Errorf("HELP: got %q, want 400", resp)
	}
	if resp := h.sendRaw("\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03"); !strings.HasPrefix(resp, "HTTP/1.1 400 ") {
		t.Errorf("TLS handshake: got %q, want 400", resp)
	}
	if n := seen.Load(); n > 2 {
		t.Errorf("%d requests reached the replica", n)
	}
}

// TestHTTP2SmugglingIsRejected sends a pseudo-header that would corrupt an HTTP/1.1 request line.
func TestHTTP2SmugglingIsRejected(t *testing.T) {
	h := newHarness(t)
	h.table.Certificates = []Certificate{selfSignedCert(t, host)}
	h.addRoute(host, nil, startUpstream(t, func(w http.ResponseWriter, req *http.Request) { fmt.Fprint(w, req.Method, req.RequestURI, req.Header) }))
	c := h.client(true)
	req, _ := http.NewRequest(http.MethodGet, "https://"+host, nil)
	req.URL.Opaque = "/a HTTP/1.1"
	if resp, err := c.Do(req); err == nil {
		text, _ := io.ReadAll(resp.Body)
		resp.Body.Close()
		if resp.StatusCode == http.StatusOK {
			t.Errorf("request reached the upstream: %s", text)
		}
	}
}

// TestHTTPUpgradeIsStripped covers h2c smuggling: an upstream that switched to another HTTP version
// would receive requests that bypass the routing rules.
func TestHTTPUpgradeIsStripped(t *testing.T) {
	h := newHarness(t)
	h.addRoute(host, nil, startUpstream(t, func(w http.ResponseWriter, req *http.Request) {
		fmt.Fprint(w, "upgrade:", req.Header.Get("Upgrade"), req.Header.Get("HTTP2-Settings"), req.Header.Get("Connection"))
	}))
	for _, upgrade := range []string{"h2c", "H2C", "websocket, h2c", "HTTP/2.0", "TLS/1.2"} {
		resp := h.sendRaw("GET / HTTP/1.0\r\nHost: " + host + "\r\nConnection: Upgrade, HTTP2-Settings\r\nUpgrade: " + upgrade + "\r\nHTTP2-Settings: AAMAAABkAARAAAAAAAIAAAAA\r\n\r\n")
		if !strings.HasSuffix(resp, "\r\n\r\nupgrade:") {
			t.Errorf("Upgrade: %s: got %q, want no upgrade headers", upgrade, resp)
		}
	}
}

func TestPlainHTTPOnTLSPortGetsError(t *testing.T) {
	h := newHarness(t)
	h.table.Certificates = []Certificate{selfSignedCert(t, host)}
	h.apply()
	h.plain = h.secure
	if resp := h.sendRaw("GET / HTTP/1.1\r\nHost: " + host + "\r\n\r\n"); !strings.Contains(resp, "This port is for https://") {
		t.Errorf("got %q, want a hint to use HTTPS", resp)
	}
}

func TestCertificateIsSelectedBySNI(t *testing.T) {
	h := newHarness(t)
	h.table.Certificates = []Certificate{selfSignedCert(t, "a.org", "www.a.org"), selfSignedCert(t, "*.b.org"), selfSignedCert(t)}
	h.apply()
	for name, want := range map[string]string{"a.org": "[a.org www.a.org]", "WWW.A.org": "[a.org www.a.org]", "x.b.org": "[*.b.org]", "x.y.b.org": "[]", "nowhere.org": "[]", "": "[]"} {
		c, err := tls.Dial("tcp", h.secure, &tls.Config{InsecureSkipVerify: true, ServerName: name})
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(c.ConnectionState().PeerCertificates[0].DNSNames); got != want {
			t.Errorf("SNI %q: got certificate for %s, want %s", name, got, want)
		}
		c.Close()
	}
	h.table.Certificates[0].Key = []byte("nonsense")
	h.apply()
	if problems := h.current.Load().problems(); len(problems) != 1 || !strings.Contains(problems[0], "a.org") {
		t.Errorf("problems = %q, want one for a.org", problems)
	}
}

// TestHostHeaderRoutesWithoutSNI covers clients that send no SNI. Examples are clients that connect
// by IP address, and nginx or HAProxy in front of the router.
func TestHostHeaderRoutesWithoutSNI(t *testing.T) {
	h := newHarness(t)
	h.table.Certificates = []Certificate{selfSignedCert(t, host), selfSignedCert(t, "")}
	h.addRoute(host, nil, startUpstream(t, respondWith("shop")))
	for reqHost, want := range map[string]int{host: http.StatusOK, "127.0.0.1": http.StatusNotFound} {
		req, _ := http.NewRequest(http.MethodGet, "https://127.0.0.1/", nil)
		req.Host = reqHost
		resp, err := h.client(false).Do(req)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode != want {
			t.Errorf("Host %s: got %s, want %d", reqHost, resp.Status, want)
		}
	}
	if c, err := tls.Dial("tcp", h.secure, &tls.Config{InsecureSkipVerify: true, ServerName: "nowhere.org"}); err == nil {
		c.Close()
		t.Error("handshake succeeded for an unknown host")
	}
}

func TestOwnTLSRequiresMatchingSNI(t *testing.T) {
	h := newHarness(t)
	h.table.Certificates = []Certificate{selfSignedCert(t, "*.example.org")}
	h.addRoute(host, nil, startUpstream(t, respondWith("shop")))
	h.addRoute("own.example.org", nil, startUpstream(t, respondWith("own")))
	h.table.Routes[1].OwnTLS = true
	h.apply()
	for _, c := range []struct {
		sni, reqHost string
		want         int
	}{{host, "own.example.org", 421}, {"own.example.org", "own.example.org", 200}, {"own.example.org", host, 200}} {
		req, _ := http.NewRequest(http.MethodGet, "https://"+c.sni, nil)
		req.Host = c.reqHost
		resp, err := h.client(false).Do(req)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode != c.want {
			t.Errorf("Host %s with SNI %s: got %d, want %d", c.reqHost, c.sni, resp.StatusCode, c.want)
		}
	}
}

func TestMaxBodyIsEnforced(t *testing.T) {
	limit := func(r *swarm.Route) { r.MaxBody = 50_000 }
	echo := func(w http.ResponseWriter, req *http.Request) { _, _ = io.Copy(w, req.Body) }
	forEachProtocol(t, echo, limit, func(t *testing.T, h *harness, c *http.Client, url string) {
		for _, sized := range []bool{true, false} {
			for size, want := range map[int]int{10: 200, 50_000: 200, 50_001: 413, 5 << 20: 413} {
				body := io.Reader(strings.NewReader(string(testPayload(size))))
				if !sized {
					body = io.LimitReader(body, 1<<30)
				}
				resp, err := c.Post(url, "text/plain", body)
				if err != nil {
					t.Fatalf("%d bytes, sized %t: %v", size, sized, err)
				}
				_, _ = io.Copy(io.Discard, resp.Body)
				resp.Body.Close()
				if resp.StatusCode != want {
					t.Errorf("%d bytes, sized %t: got %d, want %d", size, sized, resp.StatusCode, want)
				}
			}
		}
	})
}

func TestSlowUpstreamTimesOut(t *testing.T) {
	wait := func(w http.ResponseWriter, req *http.Request) { <-req.Context().Done() }
	forEachProtocol(t, wait, func(r *swarm.Route) { r.Timeout = 50 * time.Millisecond }, func(t *testing.T, h *harness, c *http.Client, url string) {
		if status, text := h.get(c, url); status != http.StatusGatewayTimeout {
			t.Errorf("got %d %q, want 504", status, text)
		}
	})
}

// TestResponseTimeoutExcludesUpload checks, for each upstream scheme, that the route's timeout
// starts after the request body has been sent. The replica never responds, so a slow machine can
// only make the timeout come later.
func TestResponseTimeoutExcludesUpload(t *testing.T) {
	t.Parallel()
	const timeout, parts = 200 * time.Millisecond, 6
	for _, scheme := range []swarm.RouteScheme{swarm.SchemeHTTP, swarm.SchemeHTTPS} {
		h, received := newHarness(t), make(chan int64, 1)
		replica := startTrackedUpstream(t, scheme, func(_ http.ResponseWriter, req *http.Request) {
			n, _ := io.Copy(io.Discard, req.Body)
			received <- n
			<-req.Context().Done()
		})
		h.addRoute(host, func(r *swarm.Route) { r.Scheme, r.Timeout = scheme, timeout }, replica.address)
		body, slow := io.Pipe()
		ended := make(chan time.Time, 1)
		go func() {
			for range parts {
				_, _ = slow.Write(testPayload(maxBufferedBody))
				time.Sleep(timeout / 4)
			}
			ended <- time.Now()
			slow.Close()
		}()
		resp, err := h.client(false).Post("http://"+host, "text/plain", body)
		if err != nil {
			t.Fatal(err)
		}
		answered := time.Now()
		resp.Body.Close()
		if waited := answered.Sub(<-ended); resp.StatusCode != http.StatusGatewayTimeout || waited < timeout {
			t.Errorf("scheme %q: got %d %s after the upload, want 504 after %s", scheme, resp.StatusCode, waited, timeout)
		}
		if n := receive(t, received, "the upload"); n != parts*maxBufferedBody {
			t.Errorf("scheme %q: the replica got %d bytes, want the whole upload", scheme, n)
		}
	}
}

// startUploadSink starts an upstream that discards request bodies. It reports the Content-Length of
// each request, or -1 for a chunked one.
func startUploadSink(t *testing.T) (address string, lengths <-chan int64) {
	arrived := make(chan int64, 10)
	return startUpstream(t, func(_ http.ResponseWriter, req *http.Request) {
		arrived <- req.ContentLength
		_, _ = io.Copy(io.Discard, req.Body)
	}), arrived
}

// wantLengths checks that the upstream got exactly these requests, in any order.
func wantLengths(t *testing.T, lengths <-chan int64, want ...int64) {
	t.Helper()
	var got []int64
	for len(got) < len(want) || len(lengths) > 0 {
		got = append(got, receive(t, lengths, "a request to reach the upstream"))
	}
	if slices.Sort(got); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		t.Errorf("the upstream got requests of lengths %v, want %v", got, want)
	}
}

// TestSlowRequestsTimeOut checks that a client that sends its request very slowly is disconnected.
// The request must reach a replica only if its body is too large to buffer.
func TestSlowRequestsTimeOut(t *testing.T) {
	t.Parallel()
	h := newHarness(t, func(f *frontend) { f.headerTimeout = 50 * time.Millisecond })
	upstream, lengths := startUploadSink(t)
	h.addRoute(host, func(r *swarm.Route) { r.IdleTimeout, r.MinUploadRate = 100*time.Millisecond, 500 }, upstream)
	for _, request := range []string{
		"GET / HTTP/1.1\r\nHost: a",
		"POST / HTTP/1.1\r\nHost: " + host + "\r\nContent-Length: 1000\r\n\r\n",
		"POST / HTTP/1.1\r\nHost: " + host + "\r\nContent-Length: 100000\r\n\r\n",
		"POST / HTTP/1.1\r\nHost: " + host + "\r\nTransfer-Encoding: chunked\r\n\r\nffff\r\n",
	} {
		c := dialRouter(t, h.plain)
		var trickle sync.WaitGroup
		trickle.Go(func() {
			for _, err := io.WriteString(c, request); err == nil; _, err = io.WriteString(c, "x") {
				time.Sleep(10 * time.Millisecond)
			}
		})
		if resp, err := io.ReadAll(c); !strings.HasPrefix(string(resp), "HTTP/1.1 408 ") || err != nil {
			t.Errorf("%q: got %q, %v; want 408 and the connection closed", request, resp, err)
		}
		c.Close()
		trickle.Wait()
	}
	wantLengths(t, lengths, 100_000, -1)
}

func TestEmptyLineDoesNotStartTheHeaderTimeout(t *testing.T) {
	t.Parallel()
	h := newHarness(t, func(f *frontend) { f.headerTimeout = 50 * time.Millisecond })
	upstream, _ := startUploadSink(t)
	h.addRoute(host, func(*swarm.Route) {}, upstream)
	const post = "POST / HTTP/1.1\r\nHost: " + host + "\r\nContent-Length: 3\r\n\r\na=1"
	c := dialRouter(t, h.plain)
	responses := bufio.NewReader(c)
	for _, after := range []string{"\r\n", "\r", ""} {
		if _, err := io.WriteString(c, post+after); err != nil {
			t.Fatal(err)
		}
		resp, err := http.ReadResponse(responses, nil)
		if err != nil || resp.StatusCode != http.StatusOK {
			t.Fatalf("got %v, %v; want 200", resp, err)
		}
		resp.Body.Close()

		// A connection that starts its header timeout later is rejected later.
		slow := dialRouter(t, h.plain)
		_, _ = io.WriteString(slow, "GET")
		_, _ = io.ReadAll(slow)
	}
}

// TestIdleConnectionsUseLittleMemory checks that idle connections hold no read buffer and do not
// slow down other clients.
func TestIdleConnectionsUseLittleMemory(t *testing.T) {
	const connections = 2000
	h := newHarness(t)
	h.addRoute(host, nil, startUpstream(t, respondWith("hello")))
	c := h.client(false)
	h.get(c, "http://"+host)
	memory := func() uint64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return m.HeapInuse + m.StackInuse
	}
	before := memory()
	var conns []net.Conn
	defer func() {
		for _, conn := range conns {
			conn.Close()
		}
	}()
	var mu sync.Mutex
	var wg sync.WaitGroup
	for range 10 {
		wg.Go(func() {
			for range connections / 10 {
				c, err := net.Dial("tcp", h.plain)
				if err != nil {
					t.Error(err) // probably the open file limit
					return
				}
				fmt.Fprintf(c, "GET / HTTP/1.1\r\nHost: %s\r\n\r\n", host)
				if _, err := http.ReadResponse(bufio.NewReaderSize(c, 512), nil); err != nil {
					t.Error(err)
				}
				mu.Lock()
				conns = append(conns, c)
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	perConn := int64(memory()-before) / connections
	t.Logf("%d bytes per connection, including the client side", perConn)
	if perConn > 12_000 {
		t.Errorf("an idle connection uses %d bytes, want at most 12000", perConn)
	}
	fastest := time.Hour
	for range 10 { // idle connections would delay every request, a busy machine only some
		start := time.Now()
		if status, _ := h.get(c, "http://"+host); status != http.StatusOK {
			t.Errorf("with idle connections open: got %d, want 200", status)
		}
		fastest = min(fastest, time.Since(start))
	}
	if fastest > time.Second {
		t.Errorf("with idle connections open, a request takes %v; want at most 1s", fastest)
	}
	h.evictIdle()
	if status, _ := h.get(c, "http://"+host); status != http.StatusOK {
		t.Errorf("after eviction: got %d, want 200", status)
	}
	for _, c := range conns[:10] {
		_ = c.SetReadDeadline(time.Now().Add(time.Minute))
		if _, err := io.Copy(io.Discard, c); os.IsTimeout(err) {
			t.Error("idle connection is still open after eviction")
		}
	}
}
