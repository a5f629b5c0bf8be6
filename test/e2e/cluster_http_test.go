package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/usage/chart"
)

// catchAllRoute matches every host name and does not redirect to HTTPS.
const catchAllRoute = `{host: "*", port: 8080, redirect: false}`

// httpPort is the port on which every node serves HTTP routes.
const httpPort = 80

// TestRoutesSurviveRolloutsAndDaemonCrash checks that no request fails during stop-first and
// start-first rolling updates or when a daemon is killed. External clients use both keep-alive and
// new connections to every node, and each replica has slow requests in flight when it is stopped.
func TestRoutesSurviveRolloutsAndDaemonCrash(t *testing.T) {
	const abrupt = catchAllRoute + "\n    stop_signal: SIGKILL" // otherwise the application drains its own requests
	c := calm(t)
	c.route("v1", "stop-first", abrupt)
	for _, change := range []struct {
		name string
		do   func()
	}{
		{"stop-first rollout", func() { c.route("v2", "stop-first", abrupt) }},
		{"start-first rollout", func() { c.route("v1", "start-first", abrupt) }},
		{"daemon crash", func() {
			defer c.allowSlowRestarts()()
			worker := c.Hosts[managers]
			worker.Kill()
			must(t, worker.StartDaemon(t.Context()))
			c.until(worker.Name+" has reconnected", func() bool { return c.connected(worker) })
		}},
	} {
		visits, endUploads := c.Visit(t.Context(), httpPort), c.uploadSlowly()
		change.do()
		if started, err := endUploads(); err != nil || started == 0 {
			t.Errorf("%s: errors among %d slow requests: %v", change.name, started, err)
		}
		succeeded, failed, first := visits.Leave()
		t.Logf("%s: %d requests", change.name, succeeded)
		if failed > 0 || succeeded < 10 {
			t.Errorf("%s: %d requests failed, %d succeeded: %v", change.name, failed, succeeded, first)
		}
	}
}

// route commits a version of a service with an HTTP route and waits until it is healthy.
func (c *cluster) route(tag, order, http string) {
	c.t.Helper()
	must(c.t, c.repo.Write(map[string]string{"shop/compose.yaml": fmt.Sprintf(`services:
  web:
    image: %s/app:%s
    stop_grace_period: 5s
    healthcheck: {test: ["CMD", "/app", "health"], interval: 5s, timeout: 2s, start_period: 10s, start_interval: 300ms}
    deploy: {replicas: 3, update_config: {order: %s, monitor: 0s}}
    x-gitswarm:
      http: %s
`, c.Registry, tag, order, http)}))
	commit, err := c.repo.Push("web: " + tag + " " + order)
	must(c.t, err)
	c.on(c.leader(), 0, "status", "--wait", "--revision", commit, "--timeout", "90s")
}

// TestRouterUsesPortOfEachRevision changes the port that a service listens on. Replicas of both
// revisions must receive requests until the last old one is replaced.
func TestRouterUsesPortOfEachRevision(t *testing.T) {
	c := calm(t)
	at := func(port int, slow string) string {
		return fmt.Sprintf(`{host: "*", port: %d, redirect: false}
    environment: {APP_PORT: "%[1]d", APP_SLOW_START: %s}`, port, slow)
	}
	c.route("v1", "stop-first", at(8080, "0s"))
	for _, change := range []struct {
		order string
		port  int
		slow  string // startup delay; 6s exceeds the client timeout
	}{{"stop-first", 9090, "6s"}, {"start-first", 7070, "0s"}} {
		visits := c.Visit(t.Context(), httpPort)
		c.route("v1", change.order, at(change.port, change.slow))
		succeeded, failed, first := visits.Leave()
		t.Logf("to port %d, %s: %d requests", change.port, change.order, succeeded)
		if failed > 0 || succeeded < 10 {
			t.Errorf("to port %d, %s: %d requests failed, %d succeeded: %v", change.port, change.order, failed, succeeded, first)
		}
	}
}

// TestFirstRouteServesHTTPS checks that without ACME the cluster issues the certificate itself,
// every node serves it, and the key is never on disk in plaintext.
func TestFirstRouteServesHTTPS(t *testing.T) {
	const name = "shop.example.org"
	c := calm(t)
	c.route("v1", "stop-first", "{host: "+name+", port: 8080}")
	expect(t, "the certificates", c.on(c.leader(), 0, "cert", "ls"), name+"  cluster")
	expect(t, "the routes", c.on(c.leader(), 0, "route", "ls"), "shop/web", "Host(`"+name+"`)")

	transport := c.Client().Transport.(*http.Transport)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(c.on(c.leader(), 0, "cert", "root")))
	transport.TLSClientConfig = &tls.Config{ServerName: name, RootCAs: roots}
	client := &http.Client{Transport: transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	for _, h := range c.Hosts {
		c.waitHTTPStatus(h.Name+" serves HTTPS", http.StatusOK, client, "https://"+h.Address+"/", name)
		resp, err := getWithHost(t.Context(), client, "http://"+h.Address+"/cart", name)
		must(t, err)
		if to := resp.Header.Get("Location"); to != "https://"+name+"/cart" {
			t.Errorf("%s redirects HTTP to %q (%s)", h.Name, to, resp.Status)
		}
	}
	noSNI := c.Client()
	noSNI.Transport.(*http.Transport).TLSClientConfig = &tls.Config{InsecureSkipVerify: true} // clients send no SNI for an IP address
	for _, h := range c.Hosts {
		c.waitHTTPStatus(h.Name+" serves clients that send no SNI", http.StatusOK, noSNI, "https://"+h.Address+"/", name)
	}
	c.until("the access log has the requests to all nodes", func() bool {
		return strings.Count(c.on(c.leader(), 0, "logs", "--access", "shop/web"), " GET http://"+name+"/cart ") == len(c.Hosts)
	})
	var stats struct{ Paths chart.StackPaths }
	must(t, json.Unmarshal([]byte(c.on(c.leader(), 0, "stats", "shop/web", "--since", "1h", "-o", "json")), &stats))
	isCart := func(p chart.PathUsage) bool { return p.Path == "GET /cart" && p.Requests >= uint64(len(c.Hosts)) }
	if !slices.ContainsFunc(stats.Paths.Slowest, isCart) {
		t.Errorf("paths = %+v, want the requests for /cart on all nodes", stats.Paths)
	}
	expect(t, "route check of the service", c.on(c.leader(), 0, "route", "check", name+"/cart"), "self-signed", "shop/web serves https://"+name+"/cart")
	expect(t, "route check of an unknown host", c.on(c.leader(), 1, "route", "check", "nowhere.org"), "no route matches https://nowhere.org")

	c.route("v1", "stop-first", "[{host: "+name+", port: 8080}, {host: '*', port: 8080}]")
	transport.TLSClientConfig = &tls.Config{ServerName: "nowhere.org", InsecureSkipVerify: true} // no certificate is valid for all names
	for _, h := range c.Hosts {
		c.waitHTTPStatus(h.Name+" serves HTTPS for the catch-all route", http.StatusOK, client, "https://"+h.Address+"/", "nowhere.org")
	}
	expect(t, "route check of the catch-all route", c.on(c.leader(), 0, "route", "check", "nowhere.org"), "self-signed", "a CA cannot issue certificates for hosts that no route names")

	follower := c.others(c.leader())[0] // stopping a follower causes no election
	for _, h := range []*lab.Host{follower, c.Hosts[managers]} {
		c.expectKeysOnlyInMemory(h)
		c.waitHTTPStatus(h.Name+" serves HTTPS after a daemon restart", http.StatusOK, client, "https://"+h.Address+"/", "nowhere.org")
	}
}

// A change of the domain replaces no container, so its rollout ends before the certificate exists.
// The last domain returns to a certificate that was marked as unused.
func TestChangedDomainServesHTTPSWhenTheWaitEnds(t *testing.T) {
	c := calm(t)
	for _, name := range []string{"first.example.org", "second.example.org", "third.example.org", "first.example.org"} {
		c.route("v1", "stop-first", "{host: "+name+", port: 8080}")
		client := c.Client()
		client.Transport.(*http.Transport).TLSClientConfig = &tls.Config{ServerName: name, InsecureSkipVerify: true}
		for _, h := range c.Hosts {
			resp, err := getWithHost(t.Context(), client, "https://"+h.Address+"/", name)
			must(t, err)
			must(t, resp.TLS.PeerCertificates[0].VerifyHostname(name))
			if resp.StatusCode != http.StatusOK {
				t.Errorf("%s responds to %s with %s", h.Name, name, resp.Status)
			}
		}
	}
}

// waitHTTPStatus polls a URL with the given Host header until the response has the given status.
func (c *cluster) waitHTTPStatus(desc string, status int, client *http.Client, url, name string) {
	c.t.Helper()
	last := "nothing"
	err := lab.Poll(c.t.Context(), time.Minute, desc, func() bool {
		resp, err := getWithHost(c.t.Context(), client, url, name)
		if err != nil {
			last = err.Error()
			return false
		}
		last = resp.Status
		return resp.StatusCode == status
	})
	if err != nil {
		c.t.Fatalf("%v; last response: %s", err, last)
	}
}

// getWithHost sends a GET request with the given Host header. The response body is already closed.
func getWithHost(ctx context.Context, client *http.Client, url, name string) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	req.Host = name
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	return resp, resp.Body.Close()
}
