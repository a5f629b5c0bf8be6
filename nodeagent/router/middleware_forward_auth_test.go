package router

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

// forEachAuthLocation runs test on a route that is protected by handler, once as a service in the
// cluster and once as an external service. The route's upstream responds with "protected".
func forEachAuthLocation(t *testing.T, cfg swarm.ForwardAuth, handler http.HandlerFunc, test func(*testing.T, *harness)) {
	for _, location := range []string{"internal", "external"} {
		t.Run(location, func(t *testing.T) {
			h, address, cfg := newHarness(t), startUpstream(t, handler), cfg
			h.allowLocalAuth = true
			h.addRoute(host, nil, startUpstream(t, respondWith("protected")))
			cfg.URL = "http://" + address + "/verify?v=1"
			if location == "internal" {
				cfg.URL = "http://auth/verify?v=1"
				h.table.Routes[0].Asked = map[string]swarm.ServiceID{"auth": "auth"}
				h.table.Targets = append(h.table.Targets, Target{Service: "auth", Port: 80, Replicas: tasks(address)})
			}
			h.table.Routes[0].Route.Steps = []swarm.RouteStep{{Ask: &cfg}}
			h.apply()
			test(t, h)
		})
	}
}

func TestForwardAuthRejectsProtocolSwitch(t *testing.T) {
	closed := make(chan struct{}, 1)
	switchAndWait := func(w http.ResponseWriter, _ *http.Request) {
		c, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		defer c.Close()
		_, _ = io.WriteString(c, switchingProtocols)
		_, _ = io.Copy(io.Discard, c)
		closed <- struct{}{}
	}
	forEachAuthLocation(t, swarm.ForwardAuth{}, switchAndWait, func(t *testing.T, h *harness) {
		if status, text := h.get(h.client(false), "http://"+host); status != 500 {
			t.Errorf("got %d %q, want 500", status, text)
		}
		receive(t, closed, "the connection to the auth service to close")
	})
}

func TestOnlySuccessfulAuthResponseAllowsRequest(t *testing.T) {
	for resp, want := range map[string]string{
		"HTTP/1.1 204 No Content\r\n\r\n":                                                     "200 protected",
		"HTTP/1.1 103 Early Hints\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n":        "200 protected",
		"HTTP/1.1 300 Multiple Choices\r\nContent-Length: 4\r\n\r\npick":                      "300 pick",
		"HTTP/1.1 302 Found\r\nLocation: /login\r\nContent-Length: 2\r\n\r\ngo":               "302 go",
		"HTTP/1.1 401 Unauthorized\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nno\r\n0\r\n\r\n": "401 no",
		"HTTP/1.1 200 OK\r\nContent-Length: 10\r\n\r\ncut":                                    "500 ",
		"": "500 ",
	} {
		forEachAuthLocation(t, swarm.ForwardAuth{}, respondRaw(resp), func(t *testing.T, h *harness) {
			if status, text := h.get(h.client(false), "http://"+host); !strings.HasPrefix(fmt.Sprint(status, " ", text), want) {
				t.Errorf("auth response %q: got %d %q, want %q", resp, status, text, want)
			}
		})
	}
}

func TestAuthServiceReceivesSelectedHeadersAndOriginalTarget(t *testing.T) {
	describe := func(w http.ResponseWriter, req *http.Request) {
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprint(w, req.Method, " ", req.RequestURI)
		for _, name := range []string{"Cookie", "X-Other", "X-Forwarded-For", "X-Forwarded-Method", "X-Forwarded-Uri"} {
			fmt.Fprint(w, " ", req.Header[name])
		}
	}
	forEachAuthLocation(t, swarm.ForwardAuth{Request: []string{"cookie"}}, describe, func(t *testing.T, h *harness) {
		got := h.sendRaw("DELETE /a?b HTTP/1.1\r\nHost: " + host + "\r\nCookie: c\r\nX-Other: o\r\nConnection: close\r\n\r\n")
		if want := "GET /verify?v=1 [c] [] [127.0.0.1] [DELETE] [/a?b]"; !strings.HasSuffix(got, want) {
			t.Errorf("got %q, want the body %q", got, want)
		}
	})
}

func TestAuthServiceInClusterIsReachedOverHTTPS(t *testing.T) {
	h := newHarness(t)
	auth := startTrackedUpstream(t, swarm.SchemeHTTPS, respondWith(""))
	h.addRoute(host, nil, startUpstream(t, respondWith("protected")))
	h.table.Routes[0].Route.Steps = []swarm.RouteStep{{Ask: &swarm.ForwardAuth{URL: "https://auth/"}}}
	h.table.Routes[0].Asked = map[string]swarm.ServiceID{"auth": "auth"}
	h.apply() // the auth service gets its replica in a later table
	h.table.Targets = append(h.table.Targets, Target{Service: "auth", Port: 443, Replicas: tasks(auth.address)})
	h.apply()
	if status, text := h.get(h.client(false), "http://"+host); text != "protected" {
		t.Errorf("got %d %q, want the upstream's response", status, text)
	}
	if n := h.inFlight(auth.address).Load(); n != 0 {
		t.Errorf("the auth replica has %d requests in flight, want 0", n)
	}
}

func TestConnectionToAuthServiceIsReused(t *testing.T) {
	describe := func(w http.ResponseWriter, req *http.Request) { http.Error(w, req.RemoteAddr, http.StatusForbidden) }
	forEachAuthLocation(t, swarm.ForwardAuth{}, describe, func(t *testing.T, h *harness) {
		_, first, _ := strings.Cut(h.getAndRelease(), "\r\n\r\n")
		if status, second := h.get(h.client(false), "http://"+host); status != 403 || first != second {
			t.Errorf("got %d; requests came from %q and %q, want 403 and one connection", status, first, second)
		}
	})
}
