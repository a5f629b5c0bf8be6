package e2e

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

// TestHTTPPortStaysWithCurrentOwner checks that port 80 is never taken from its owner. A service
// that publishes the port keeps it when a route is added. Once the router has the port, the router
// keeps it.
func TestHTTPPortStaysWithCurrentOwner(t *testing.T) {
	c := calm(t)
	route := ""
	commit := func(ports string) (id string) {
		const service = "    image: %s/app:v1\n    stop_grace_period: 2s\n    deploy: {update_config: {monitor: 0s}}\n"
		text := fmt.Sprintf("services:\n  web:\n"+service+"%s  proxy:\n"+service, c.Registry, route, c.Registry)
		must(t, c.repo.Write(map[string]string{"shop/compose.yaml": text + ports}))
		id, err := c.repo.Push("proxy: " + ports)
		must(t, err)
		return id
	}
	expectResponse := func(name string, status int) {
		t.Helper()
		for _, h := range c.Hosts {
			c.waitHTTPStatus(fmt.Sprintf("%s responds with %d for %s", h.Name, status, name), status, c.Client(), "http://"+h.Address+"/", name)
		}
	}
	expectStatus := func(want string) {
		t.Helper()
		c.until("status contains: "+want, func() bool {
			text, _ := c.leader().Run(t.Context(), "status")
			return strings.Contains(text, want)
		})
	}
	wait := func(id string) { c.on(c.leader(), 0, "status", "--wait", "--revision", id, "--timeout", "90s") }

	route = "    x-gitswarm: {http: {host: named.example.org, port: 8080, redirect: false}}\n"
	published := "    ports: [\"80:8080\"]\n"
	wait(commit(published))
	expectStatus("cannot serve HTTP routes on port 80: it is published by shop/proxy")
	expectResponse("unknown.example.org", http.StatusOK) // served by the proxy service for any host name

	wait(commit(""))
	expectResponse("named.example.org", http.StatusOK)
	expectResponse("unknown.example.org", http.StatusNotFound)

	commit(published)
	expectStatus("shop/compose.yaml:11: service proxy: nodes serve HTTP routes on port 80")
	expectResponse("named.example.org", http.StatusOK)
	wait(commit(""))
}

func TestForwardedForIsTrustedOnlyFromLoadBalancers(t *testing.T) {
	const claimed = "203.0.113.7"
	c := calm(t)
	c.route("v1", "stop-first", catchAllRoute)
	accessLogLine := func(path string) (line string) {
		t.Helper()
		c.until("the request is logged", func() bool {
			req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+c.Hosts[0].Address+path, nil)
			must(t, err)
			req.Header.Set("X-Forwarded-For", claimed)
			if resp, err := c.Client().Do(req); err == nil {
				_ = resp.Body.Close()
			}
			log, _ := c.leader().Run(t.Context(), "logs", "--access", "shop")
			for entry := range strings.Lines(log) {
				if strings.Contains(entry, path) {
					line = entry
				}
			}
			return line != ""
		})
		return line
	}
	if line := accessLogLine("/from-anybody"); strings.Contains(line, claimed) {
		t.Errorf("X-Forwarded-For of an untrusted client was logged: %s", line)
	}
	c.on(c.leader(), 0, "cluster", "set", "--load-balancers", "0.0.0.0/0,::/0")
	defer func() { c.on(c.leader(), 0, "cluster", "set", "--load-balancers", "") }()
	c.until("the client address from the load balancer is logged", func() bool { return strings.Contains(accessLogLine("/from-a-balancer"), claimed) })
}
