package e2e

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/http/cookiejar"
	"regexp"
	"strings"
	"testing"
)

// TestPreviewAdmitsItsLinksAndContainers runs the preview on a worker, whose DNS servers do not know its domain.
func TestPreviewAdmitsItsLinksAndContainers(t *testing.T) {
	const host = "pr-1.shop.example.org"
	c := ownCluster(t, 2)
	must(t, c.startWith(1))
	manager, worker := c.Hosts[0], c.Hosts[1]
	shop := func(tag, extra string) map[string]string {
		return map[string]string{"gitswarm.yaml": "previews: {host: \"{name}.{host}\"}\n", "shop/compose.yaml": fmt.Sprintf(`services:
  web:
    image: %s/app:%s
    deploy: {update_config: {monitor: 0s}, placement: {constraints: [node.role == worker]}}
    x-gitswarm: {http: {host: shop.example.org, port: 8080, redirect: false}}
    %s
`, c.Registry, tag, extra)}
	}
	must(t, c.repo.Write(shop("v1", fmt.Sprintf("extra_hosts: [%q]", host+":"+worker.Address))))
	commit, err := c.repo.Push("shop")
	must(t, err)
	c.on(manager, 0, "status", "--wait", "--revision", commit, "--timeout", "90s")
	_, err = c.repo.Propose("feature", "change the shop", shop("v2", ""))
	must(t, err)
	applied := c.on(manager, 0, "preview", "apply", "--name", "pr-1", "--ref", "feature", "--wait", "--timeout", "90s")
	password := regexp.MustCompile(`with password (\S+)`).FindStringSubmatch(applied)[1]

	c.untilPrints(manager, "hello from v2", "exec", "pr-1-shop/web", "--", "/app", "get", "http://"+host)
	c.untilPrints(manager, "401 Unauthorized", "exec", "shop/web", "--", "/app", "get", "http://"+host)

	jar, _ := cookiejar.New(nil)
	reviewer := &http.Client{Jar: jar, Transport: &http.Transport{
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return c.Dial(ctx, network, worker.Address+":443")
		},
	}}
	defer reviewer.CloseIdleConnections()
	status := func(url string) int {
		resp, err := reviewer.Get(url)
		if err != nil {
			return 0
		}
		defer resp.Body.Close()
		return resp.StatusCode
	}
	link := regexp.MustCompile(`https://\S+`).FindString(c.on(manager, 0, "preview", "share", "pr-1", "--ttl", "1h"))
	c.until("the link opens the preview", func() bool { return status(link) == http.StatusOK })
	if found := c.search(worker.Dir, [][]byte{[]byte(password)}); len(found) > 0 {
		t.Errorf("the worker has stored the password in %s", strings.Join(found, ", "))
	}

	expect(t, "both flags", c.on(manager, 1, "preview", "share", "pr-1", "--revoke", "--ttl", "1h"), "takes no --ttl")
	if output := c.on(manager, 0, "preview", "share", "pr-1", "--revoke"); strings.Contains(output, "not confirmed") {
		c.until("the worker follows", func() bool { return status(link) == http.StatusForbidden })
	}
	if session, again := status("https://"+host), status(link); session != http.StatusUnauthorized || again != http.StatusForbidden {
		t.Errorf("after the revocation, the session gets %d and the link %d", session, again)
	}
}
