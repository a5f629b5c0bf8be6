package router

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"net/textproto"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// host is the host name used by most tests.
const host = "shop.example.org"

// forEachProtocol runs a test three times: with plain HTTP/1.1, with HTTP/1.1 over TLS and with
// HTTP/2.
func forEachProtocol(t *testing.T, handler http.HandlerFunc, configure func(*swarm.Route), test func(t *testing.T, h *harness, c *http.Client, url string)) {
	for _, protocol := range []string{"http", "https", "HTTP/2"} {
		t.Run(protocol, func(t *testing.T) {
			h := newHarness(t)
			h.table.Certificates = []Certificate{selfSignedCert(t, host)}
			h.addRoute(host, configure, startUpstream(t, handler))
			scheme := "https"
			if protocol == "http" {
				scheme = "http"
			}
			test(t, h, h.client(protocol == "HTTP/2"), scheme+"://"+host)
		})
	}
}

// testPayload returns n bytes. The pattern has a prime period, so misplaced buffers are detected.
func testPayload(n int) []byte {
	b := make([]byte, 10007)
	for i := range b {
		b[i] = byte('a' + (i/7+i%13)%26)
	}
	return bytes.Repeat(b, n/len(b)+1)[:n]
}

func TestBodiesOfAnySizeRoundTrip(t *testing.T) {
	echo := func(w http.ResponseWriter, req *http.Request) {
		if req.URL.Query().Has("sized") {
			w.Header().Set("Content-Length", req.Header.Get("X-Length"))
		}
		_ = http.NewResponseController(w).EnableFullDuplex()
		_, _ = io.Copy(w, req.Body)
	}
	forEachProtocol(t, echo, nil, func(t *testing.T, h *harness, c *http.Client, url string) {
		for _, size := range []int{0, 1, 1000, maxBufferedBody, maxBufferedBody + 1, 100_000, 5 << 20} {
			for _, sized := range []bool{true, false} {
				body := testPayload(size)
				req, _ := http.NewRequest(http.MethodPost, url+"/", bytes.NewReader(body))
				req.Header.Set("X-Length", fmt.Sprint(size))
				if sized {
					req.URL.RawQuery = "sized"
				} else {
					req.Body, req.ContentLength = io.NopCloser(req.Body), -1
				}
				resp, err := c.Do(req)
				if err != nil {
					t.Fatalf("%d bytes, sized %t: %v", size, sized, err)
				}
				got, err := io.ReadAll(resp.Body)
				resp.Body.Close()
				if err != nil || sha256.Sum256(got) != sha256.Sum256(body) {
					t.Errorf("%d bytes, sized %t: echo of %d bytes does not match: %v", size, sized, len(got), err)
				}
			}
		}
	})
}

// TestClientDisconnectCancelsUpstream checks that an abandoned request does not tie up a replica.
func TestClientDisconnectCancelsUpstream(t *testing.T) {
	t.Parallel()
	started, ended := make(chan bool), make(chan bool)
	slow := func(w http.ResponseWriter, req *http.Request) {
		if req.URL.Path == "/body" {
			_, _ = io.WriteString(w, "some")
			_ = http.NewResponseController(w).Flush()
		}
		started <- true
		<-req.Context().Done()
		ended <- true
	}
	forEachProtocol(t, slow, nil, func(t *testing.T, h *harness, c *http.Client, url string) {
		for _, path := range []string{"/", "/body"} {
			ctx, cancel := context.WithCancel(t.Context())
			go func() {
				<-started
				cancel()
			}()
			req, _ := http.NewRequestWithContext(ctx, http.MethodGet, url+path, nil)
			if resp, err := c.Do(req); err == nil {
				_, _ = io.ReadAll(resp.Body)
				resp.Body.Close()
			}
			select {
			case <-ended:
			case <-time.After(time.Minute):
				t.Fatalf("%s: upstream request was not canceled", path)
			}
		}
	})
}

func TestTrailersAnd1xxAreForwarded(t *testing.T) {
	handler := func(w http.ResponseWriter, req *http.Request) {
		w.Header().Set("Link", "</style.css>; rel=preload")
		w.WriteHeader(http.StatusEarlyHints)
		w.Header().Del("Link")
		w.Header().Set("Trailer", "X-Sum")
		_, _ = io.WriteString(w, "text")
		w.Header().Set("X-Sum", "42")
	}
	forEachProtocol(t, handler, nil, func(t *testing.T, h *harness, c *http.Client, url string) {
		hint := ""
		trace := &httptrace.ClientTrace{Got1xxResponse: func(status int, header textproto.MIMEHeader) error {
			hint = fmt.Sprint(status, header.Get("Link"))
			return nil
		}}
		req, _ := http.NewRequestWithContext(httptrace.WithClientTrace(t.Context(), trace), http.MethodGet, url, nil)
		got, err := c.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(got.Body)
		got.Body.Close()
		if string(body) != "text" || got.Trailer.Get("X-Sum") != "42" || hint != "103</style.css>; rel=preload" {
			t.Errorf("got body %q, trailer %v, 1xx response %q", body, got.Trailer, hint)
		}
	})
}

// TestExpectContinueIsForwarded checks that the client is not told to send a large body if the
// upstream rejects the request based on its headers.
func TestExpectContinueIsForwarded(t *testing.T) {
	h := newHarness(t)
	h.addRoute(host, nil, startUpstream(t, func(w http.ResponseWriter, req *http.Request) {
		if req.URL.Path == "/no" {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		n, _ := io.Copy(io.Discard, req.Body)
		fmt.Fprint(w, n)
	}))
	c, err := net.Dial("tcp", h.plain)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	in := bufio.NewReader(c)
	for _, size := range []int{100, 100_000} {
		fmt.Fprintf(c, "POST / HTTP/1.1\r\nHost: %s\r\nExpect: 100-continue\r\nContent-Length: %d\r\n\r\n", host, size)
		if line, _ := in.ReadString('\n'); line != "HTTP/1.1 100 Continue\r\n" {
			t.Fatalf("%d bytes: got %q", size, line)
		}
		_, _ = in.ReadString('\n')
		_, _ = c.Write(testPayload(size))
		resp, err := http.ReadResponse(in, nil)
		if err != nil {
			t.Fatal(err)
		}
		if body, _ := io.ReadAll(resp.Body); string(body) != fmt.Sprint(size) {
			t.Errorf("upstream received %q bytes, want %d", body, size)
		}
	}
	start := time.Now()
	fmt.Fprintf(c, "POST /no HTTP/1.1\r\nHost: %s\r\nExpect: 100-continue\r\nContent-Length: 100000\r\n\r\n", host)
	all, _ := io.ReadAll(in)
	if time.Since(start) >= disconnectWatchDelay/2 { // the router asks for the body itself if the upstream is this slow
		all = bytes.TrimPrefix(all, []byte("HTTP/1.1 100 Continue\r\n\r\n"))
	}
	if !strings.HasPrefix(string(all), "HTTP/1.1 403 ") || strings.Contains(string(all), "100 Continue") {
		t.Errorf("rejected upload: got %q, want 403 without 100 Continue", all)
	}
}

// TestEarlyResponseReachesUploadingClient has the upstream respond before it has read the request
// body.
func TestEarlyResponseReachesUploadingClient(t *testing.T) {
	tooLarge := func(w http.ResponseWriter, req *http.Request) {
		w.Header().Set("Connection", "close")
		http.Error(w, "too large", http.StatusRequestEntityTooLarge)
	}
	forEachProtocol(t, tooLarge, nil, func(t *testing.T, h *harness, c *http.Client, url string) {
		resp, err := c.Post(url, "text/plain", bytes.NewReader(testPayload(20<<20)))
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		if body, _ := io.ReadAll(resp.Body); resp.StatusCode != http.StatusRequestEntityTooLarge || string(body) != "too large\n" {
			t.Errorf("got %d %q", resp.StatusCode, body)
		}
	})
}

func TestTruncatedResponseFailsAtClient(t *testing.T) {
	truncate := func(w http.ResponseWriter, req *http.Request) {
		if req.URL.Path == "/sized" {
			w.Header().Set("Content-Length", "100")
		}
		_, _ = io.WriteString(w, "some")
		_ = http.NewResponseController(w).Flush()
		panic(http.ErrAbortHandler)
	}
	forEachProtocol(t, truncate, nil, func(t *testing.T, h *harness, c *http.Client, url string) {
		for _, path := range []string{"/sized", "/pieces"} {
			resp, err := c.Get(url + path)
			if err != nil {
				continue // the connection was closed before the head arrived
			}
			if body, err := io.ReadAll(resp.Body); err == nil {
				t.Errorf("%s: read truncated body %q without an error", path, body)
			}
			resp.Body.Close()
		}
	})
}

// echoUpgrade switches to the "echo" protocol, which sends back everything it receives.
func echoUpgrade(w http.ResponseWriter, req *http.Request) {
	if req.Header.Get("Upgrade") != "echo" || !strings.EqualFold(req.Header.Get("Connection"), "upgrade") {
		http.Error(w, "upgrade to echo", http.StatusUpgradeRequired)
		return
	}
	c, in, _ := http.NewResponseController(w).Hijack()
	defer c.Close()
	_, _ = io.WriteString(c, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: echo\r\n\r\nhello\n")
	_, _ = io.Copy(c, in)
	_, _ = io.WriteString(c, "bye\n")
}

// dialUpgraded connects to the router and upgrades to the "echo" protocol.
func (h *harness) dialUpgraded(secure bool) (net.Conn, *bufio.Reader, error) {
	var c net.Conn
	var err error
	if secure {
		c, err = tls.Dial("tcp", h.secure, &tls.Config{InsecureSkipVerify: true, ServerName: host})
	} else {
		c, err = net.Dial("tcp", h.plain)
	}
	if err != nil {
		return nil, nil, err
	}
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	fmt.Fprintf(c, "GET / HTTP/1.1\r\nHost: %s\r\nConnection: keep-alive, Upgrade\r\nUpgrade: echo\r\n\r\n", host)
	in := bufio.NewReader(c)
	resp, err := http.ReadResponse(in, nil)
	if err != nil || resp.StatusCode != http.StatusSwitchingProtocols {
		return nil, nil, errors.Join(err, fmt.Errorf("got %v, want 101", resp))
	}
	if line, err := in.ReadString('\n'); line != "hello\n" {
		return nil, nil, fmt.Errorf("got greeting %q: %w", line, err)
	}
	return c, in, nil
}

func TestUpgradeTunnelSupportsHalfClose(t *testing.T) {
	for _, scheme := range []swarm.RouteScheme{"", swarm.SchemeHTTPS} {
		for _, secure := range []bool{false, true} {
			h := newHarness(t)
			h.table.Certificates = []Certificate{selfSignedCert(t, host)}
			replica := httptest.NewUnstartedServer(http.HandlerFunc(echoUpgrade))
			if scheme == "" {
				replica.Start()
			} else {
				replica.StartTLS()
			}
			t.Cleanup(replica.Close)
			address := replica.Listener.Addr().String()
			h.addRoute(host, func(r *swarm.Route) { r.Scheme = scheme }, address)
			c, in, err := h.dialUpgraded(secure)
			if err != nil {
				t.Fatal(err)
			}
			for _, line := range []string{"a\n", string(testPayload(100_000)) + "\n"} {
				go io.WriteString(c, line)
				if got, err := in.ReadString('\n'); err != nil || got != line {
					t.Fatalf("scheme %q, TLS %t: got %d bytes, %v; want %d", scheme, secure, len(got), err, len(line))
				}
			}
			inFlight := h.inFlight(address)
			if n := inFlight.Load(); n != 1 {
				t.Errorf("replica has %d requests in flight, want 1", n)
			}
			if half, ok := c.(interface{ CloseWrite() error }); ok {
				_ = half.CloseWrite()
			}
			if rest, err := io.ReadAll(in); scheme == "" && (err != nil || string(rest) != "bye\n") {
				t.Errorf("after half-close: got %q, %v; want bye", rest, err)
			}
			c.Close()
			for start := time.Now(); inFlight.Load() > 0; time.Sleep(time.Millisecond) {
				if time.Since(start) > time.Minute {
					t.Fatal("request is still in flight after the tunnel closed")
				}
			}
		}
	}
}

// newGRPCHarness returns a router in front of an h2c upstream.
func newGRPCHarness(t *testing.T, handler http.HandlerFunc, configure ...func(*frontend)) *harness {
	replica := httptest.NewUnstartedServer(handler)
	replica.Config.Protocols = new(http.Protocols)
	replica.Config.Protocols.SetUnencryptedHTTP2(true)
	replica.Start()
	t.Cleanup(replica.Close)
	h := newHarness(t, configure...)
	h.table.Certificates = []Certificate{selfSignedCert(t, host)}
	h.addRoute(host, func(r *swarm.Route) { r.Scheme = swarm.SchemeH2C }, replica.Listener.Addr().String())
	return h
}

// startCall starts a bidirectional streaming gRPC call.
func (h *harness) startCall(t *testing.T) (send io.WriteCloser, resp *http.Response, recv *bufio.Reader) {
	reqBody, send := io.Pipe()
	req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, "https://"+host+"/service/Method", reqBody)
	req.Header.Set("Te", "trailers")
	req.Header.Set("Content-Type", "application/grpc")
	resp, err := h.client(true).Do(req)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { send.Close(); resp.Body.Close() })
	return send, resp, bufio.NewReader(resp.Body)
}

// echoLines flushes the response headers and then echoes each line as it arrives.
func echoLines(w http.ResponseWriter, req *http.Request) {
	w.Header().Set("Content-Type", "application/grpc")
	_ = http.NewResponseController(w).Flush()
	for in := bufio.NewReader(req.Body); ; {
		line, err := in.ReadString('\n')
		if err != nil {
			break
		}
		_, _ = io.WriteString(w, "echo "+line)
		_ = http.NewResponseController(w).Flush()
	}
	w.Header().Set(http.TrailerPrefix+"Grpc-Status", "0")
}

// TestGRPCIsProxied checks end-to-end HTTP/2, bidirectional streaming and the status trailer.
func TestGRPCIsProxied(t *testing.T) {
	h := newGRPCHarness(t, func(w http.ResponseWriter, req *http.Request) {
		if req.ProtoMajor != 2 || req.Header.Get("Te") != "trailers" {
			t.Errorf("upstream got %s with TE %q, want HTTP/2 with trailers", req.Proto, req.Header.Get("Te"))
		}
		echoLines(w, req)
	})
	send, resp, in := h.startCall(t)
	for _, line := range []string{"a\n", "b\n"} {
		_, _ = io.WriteString(send, line)
		if got, err := in.ReadString('\n'); got != "echo "+line {
			t.Fatalf("got %q, %v; want an echo", got, err)
		}
	}
	send.Close()
	if _, err := io.ReadAll(in); err != nil || resp.Trailer.Get("Grpc-Status") != "0" {
		t.Errorf("got trailer %v, %v; want Grpc-Status 0", resp.Trailer, err)
	}
}

// TestGRPCServerCanEndCallEarly checks that the client receives the status even though
// its request stream is still open.
func TestGRPCServerCanEndCallEarly(t *testing.T) {
	h := newGRPCHarness(t, func(w http.ResponseWriter, req *http.Request) {
		w.Header().Set("Content-Type", "application/grpc")
		_ = http.NewResponseController(w).Flush()
		_, _ = bufio.NewReader(req.Body).ReadString('\n')
		w.Header().Set(http.TrailerPrefix+"Grpc-Status", "16")
	})
	send, resp, in := h.startCall(t)
	_, _ = io.WriteString(send, "a\n")
	if _, err := io.ReadAll(in); err != nil || resp.Trailer.Get("Grpc-Status") != "16" {
		t.Errorf("got trailer %v, %v; want Grpc-Status 16", resp.Trailer, err)
	}
}

// TestIdleGRPCStreamDoesNotTimeOut covers subscriptions, where the client sends one message and
// then only receives for hours.
func TestIdleGRPCStreamDoesNotTimeOut(t *testing.T) {
	t.Parallel()
	const timeout = 100 * time.Millisecond
	h := newGRPCHarness(t, echoLines)
	h.table.Routes[0].Route.IdleTimeout = timeout
	h.apply()
	send, _, in := h.startCall(t)
	for _, line := range []string{"a\n", "b\n", "c\n"} {
		_, _ = io.WriteString(send, line)
		if got, err := in.ReadString('\n'); got != "echo "+line {
			t.Fatalf("got %q, %v; want an echo", got, err)
		}
		time.Sleep(3 * timeout)
	}
}
