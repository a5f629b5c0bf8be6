package router

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestSlightlyMalformedResponsesAreRepaired(t *testing.T) {
	const ok, chunks = "HTTP/1.1 200 OK\r\n", "\r\n4\r\npage\r\n0\r\n\r\n"
	for upstream, header := range map[string]string{
		ok + "Transfer-Encoding: chunked\r\nTransfer-Encoding: chunked\r\n" + chunks: "",
		ok + "Transfer-Encoding: chunked, chunked\r\n" + chunks:                      "",
		ok + "Content-Length: -1\r\nTransfer-Encoding: chunked\r\n" + chunks:         "",
		ok + "Transfer-Encoding: chunked\r\n\r\n0000000000000004\npage\n0\n\n":       "",
		ok + "Transfer-Encoding: identity\r\nContent-Length: 4\r\n\r\npage":          "",
		ok + "Content-Length: 4, 4\r\n\r\npage":                                      "",
		ok + "X : 1\r\nContent-Length : 4\r\n\r\npage and more":                      "1",
		ok + "no colon\r\n: no name\r\nA[b]: c\r\nX: 1\r\n\r\npage":                  "1",
		ok + "X: 1\rY: 2\x003\r\n\r\npage":                                           "1 Y: 2 3",
		"HTTP/1.1 200.1 OK\r\n\r\npage":                                              "",
		"HTTP/1.1  200 OK\r\n\r\npage":                                               "",
	} {
		forEachProtocol(t, respondRaw(upstream), nil, func(t *testing.T, _ *harness, c *http.Client, url string) {
			resp, err := c.Get(url)
			if err != nil {
				t.Fatalf("%q: %v", upstream, err)
			}
			defer resp.Body.Close()
			if body, err := io.ReadAll(resp.Body); err != nil || string(body) != "page" || resp.Header.Get("X") != header || resp.Header["Date"] == nil {
				t.Errorf("%q: got %v %q, %v", upstream, resp.Header, body, err)
			}
		})
	}
}

func TestBadGatewayNamesItsCause(t *testing.T) {
	for upstream, want := range map[string]string{
		"HTTP/1.1 200 OK\r\nContent-Length: 1, 2\r\n\r\nab":           "Content-Length header is malformed",
		"HTTP/1.1 200 OK\r\nTransfer-Encoding: gzip, chunked\r\n\r\n": "Transfer-Encoding header is malformed",
		"\x00\x00\x00\x04\x00\x00\x00\x00\x00":                        "/h2c",
		switchingProtocols:                                            "did not request an upgrade",
		"":                                                            "without sending a response",
	} {
		h := newHarness(t)
		h.addRoute(host, nil, startUpstream(t, respondRaw(upstream)))
		if got := h.getAndRelease(); !strings.HasPrefix(got, "HTTP/1.1 502") || !strings.Contains(got, want) {
			t.Errorf("%q: got %q, want 502 with %q", upstream, got, want)
		}
	}
}

func TestHTTP10ClientGetsNoInformationalResponse(t *testing.T) {
	h := newHarness(t)
	h.addRoute(host, nil, startUpstream(t, respondRaw("HTTP/1.1 103 Early Hints\r\n\r\nHTTP/1.1 204 No Content\r\n\r\n")))
	if got := h.sendRaw("GET / HTTP/1.0\r\nHost: " + host + "\r\n\r\n"); !strings.HasPrefix(got, "HTTP/1.1 204") {
		t.Errorf("got %q, want only the final response", got)
	}
}

func TestZeroContentLengthIsForwardedOnlyIfSent(t *testing.T) {
	for _, scheme := range []swarm.RouteScheme{swarm.SchemeHTTP, swarm.SchemeHTTPS, swarm.SchemeH2C} {
		h := newHarness(t)
		h.addRoute(host, func(r *swarm.Route) { r.Scheme = scheme }, startTrackedUpstream(t, scheme, func(w http.ResponseWriter, req *http.Request) {
			fmt.Fprint(w, req.Header["Content-Length"])
		}).address)
		for header, want := range map[string]string{"": "[]", "Content-Length: 0\r\n": "[0]"} {
			if got := h.sendRaw("DELETE / HTTP/1.0\r\nHost: " + host + "\r\n" + header + "\r\n"); !strings.HasSuffix(got, want) {
				t.Errorf("%s with %q: got %q, want the body %s", scheme, header, got, want)
			}
		}
	}
}

// startDualProtocolUpstream starts a server that prefers HTTP/2 and also speaks HTTP/1.1.
func startDualProtocolUpstream(t *testing.T, scheme swarm.RouteScheme, handler http.HandlerFunc) string {
	s := httptest.NewUnstartedServer(handler)
	if scheme == swarm.SchemeHTTPS {
		s.EnableHTTP2, s.TLS = true, &tls.Config{NextProtos: []string{"h2", "http/1.1"}}
		s.StartTLS()
	} else {
		s.Config.Protocols = new(http.Protocols)
		s.Config.Protocols.SetHTTP1(true)
		s.Config.Protocols.SetUnencryptedHTTP2(true)
		s.Start()
	}
	t.Cleanup(s.Close)
	return s.Listener.Addr().String()
}

func TestUpgradeReachesUpstreamThatPrefersHTTP2(t *testing.T) {
	for _, scheme := range []swarm.RouteScheme{swarm.SchemeHTTPS, swarm.SchemeH2C} {
		h := newHarness(t)
		h.addRoute(host, func(r *swarm.Route) { r.Scheme = scheme }, startDualProtocolUpstream(t, scheme, echoUpgrade))
		c, in, err := h.dialUpgraded(false)
		if err != nil {
			t.Fatal(scheme, err)
		}
		_, _ = io.WriteString(c, "ping\n")
		if line, err := in.ReadString('\n'); line != "ping\n" {
			t.Errorf("%s: got %q, %v; want the echo", scheme, line, err)
		}
		c.Close()
	}
}

func TestHTTPSUpstreamGetsServerName(t *testing.T) {
	for _, http2 := range []bool{false, true} {
		s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) { fmt.Fprint(w, req.TLS.ServerName) }))
		s.EnableHTTP2, s.TLS = http2, &tls.Config{VerifyConnection: func(state tls.ConnectionState) error {
			if !strings.HasSuffix(state.ServerName, ".test") {
				return errors.New("unknown server name")
			}
			return nil
		}}
		s.StartTLS()
		defer s.Close()
		h, address := newHarness(t), s.Listener.Addr().String()
		h.addRoute("a.test", func(r *swarm.Route) {
			r.Scheme, r.Rule.Values = swarm.SchemeHTTPS, []string{"a.test", "b.test", "c.invalid"}
		}, address)
		h.addRoute("d.test", func(r *swarm.Route) { r.Scheme, r.ServerName = swarm.SchemeHTTPS, "internal.test" }, address)
		for name, want := range map[string]string{"a.test": "a.test", "b.test:8080": "b.test", "c.invalid": "502", "d.test": "internal.test"} {
			if _, got := h.get(h.client(false), "http://"+name); !strings.HasPrefix(got, want) {
				t.Errorf("HTTP/2 %t, %s: got %q, want %q", http2, name, got, want)
			}
		}
		for _, r := range h.current.Load().routes {
			check := &healthCheck{RouteCheck: swarm.RouteCheck{Path: "/", Timeout: time.Minute}, route: r}
			if !check.probe(t.Context(), h.onlyReplica()) {
				t.Errorf("HTTP/2 %t: the health check of %s failed", http2, r.Name)
			}
		}
	}
}
