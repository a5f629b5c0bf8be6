package e2e

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
)

// oneHost returns a cluster whose only host comes from add, and runs no daemon yet.
func oneHost(t *testing.T, add func(*lab.Cluster) (*lab.Host, error)) (*cluster, *lab.Host) {
	t.Helper()
	onHosts.take(t)
	c := &cluster{hosts: &hosts{}, t: t}
	t.Cleanup(func() {
		if t.Failed() && len(c.Hosts) > 0 && c.Hosts[0].Booted() {
			c.explain()
		}
		must(t, c.close())
	})
	var err error
	c.Cluster, err = shared.NewCluster(0)
	must(t, err)
	h, err := add(c.Cluster)
	must(t, err)
	return c, h
}

// initWith starts the daemon, and returns the output of `init --wait` for a stack with one service.
func (c *cluster) initWith(exit int, service string) string {
	c.t.Helper()
	must(c.t, c.PushApp("v1"))
	repo, url, err := c.NewRepo("repo")
	must(c.t, err)
	const text = "services:\n  web:\n    image: %s/app:v1\n    deploy: {update_config: {monitor: 0s}}\n%s"
	must(c.t, repo.Write(map[string]string{"shop/compose.yaml": fmt.Sprintf(text, c.Registry, service), "shop/site/old/page": "text"}))
	_, err = repo.Push("begin")
	must(c.t, err)
	must(c.t, c.Hosts[0].StartDaemon(c.t.Context()))
	return c.on(c.Hosts[0], exit, "init", "--repo", url, "--branch", "main", "--yes", "--wait", "--timeout", "3m")
}

func TestUnprivilegedContainerServesAPortAndARoute(t *testing.T) {
	c, h := oneHost(t, func(c *lab.Cluster) (*lab.Host, error) { return c.AddUnprivilegedHost(t.Context()) })
	output := c.initWith(0, `    ports: ["8081:8080"]
    x-gitswarm: {http: {host: shop.example.org, port: 8080, redirect: false}}
    healthcheck: {test: [CMD, /app, get, "http://127.0.0.1:8080/"]}
    volumes: ["data:/data", "./site:/site"]
    mem_limit: 64m
    oom_score_adj: -500
    devices: ["/dev/zero:/dev/other"]
    ulimits: {memlock: -1}
volumes: {data: {}}
`)
	expect(t, "init", output, "warning: n1 is an unprivileged container")
	c.waitHTTPStatus("the published port serves", http.StatusOK, c.Client(), "http://"+h.Address+":8081/", h.Address)
	c.waitHTTPStatus("the route serves", http.StatusOK, c.Client(), "http://"+h.Address+"/", "shop.example.org")
	expect(t, "the service's name", c.on(h, 0, "run", "shop/web", "--", "get", "http://web:8080/"), "hello from v1")
	expect(t, "the IDs", c.on(h, 0, "exec", "shop/web", "--", "/app", "cat", "/proc/self/uid_map"), "65536")
	expect(t, "doctor", c.on(h, 0, "doctor", "--data-dir", h.Folders()[1]), "unprivileged container")
}

func TestHostWithoutMemoryControllerRunsAndNamesIgnoredLimits(t *testing.T) {
	c, h := oneHost(t, (*lab.Cluster).AddHost)
	hide := "umount -n /sys/fs/cgroup/memory"
	if _, err := os.Stat("/sys/fs/cgroup/cgroup.controllers"); err == nil {
		hide = "cd /sys/fs/cgroup && sed s/memory// cgroup.controllers >/run/controllers && mount -n --bind /run/controllers cgroup.controllers"
	}
	_, err := h.Exec(t.Context(), "sh", "-c", hide)
	must(t, err)
	output := c.initWith(0, "    ports: [\"8081:8080\"]\n    mem_limit: 64m\n")
	expect(t, "init", output, "n1 ignores the limits of shop/web", "no memory controller", "cgroup_enable=memory")
	c.waitHTTPStatus("the service serves", http.StatusOK, c.Client(), "http://"+h.Address+":8081/", h.Address)
	if stats := c.on(h, 0, "stats", "--no-stream"); !strings.Contains(stats, "shop/web") || !strings.Contains(stats, "MiB") {
		t.Errorf("stats lack the container's memory:\n%s", stats)
	}
}

func TestPortThatTheFirewallClosesIsReportedUntilItIsOpened(t *testing.T) {
	c, h := oneHost(t, (*lab.Cluster).AddHost)
	_, err := h.Exec(t.Context(), "nft", `table inet host {
		chain input { type filter hook input priority 0; policy drop; iif lo accept; ct state established,related accept; }
	}`)
	must(t, err)
	const remedy = "nft insert rule inet host input tcp dport 8081 accept"
	expect(t, "init", c.initWith(2, "    ports: [\"8081:8080\"]\n"), "closes a port of shop/web", remedy)
	status := c.untilPrints(h, "degraded", "status")
	if strings.Count(status, "closes a port") != 1 {
		t.Errorf("a single node without routes needs no other port:\n%s", status)
	}

	_, err = h.Exec(t.Context(), "sh", "-c", remedy)
	must(t, err)
	c.waitHTTPStatus("the port serves", http.StatusOK, c.Client(), "http://"+h.Address+":8081/", h.Address)
	if status := c.untilPrints(h, "1/1 stacks healthy", "status"); strings.Contains(status, "firewall") {
		t.Errorf("the problem outlasts its cause:\n%s", status)
	}
}

func TestFirstNodeSaysWhyItCannotRunContainersUntilItIsRepaired(t *testing.T) {
	privileges.Require(t, privileges.Programs("crun"))
	c, h := oneHost(t, (*lab.Cluster).AddHost)
	_, err := h.Exec(t.Context(), "sh", "-c", `set -e
		while runc=$(command -v runc) && [ -x "$runc" ]; do mount -n --bind /dev/null "$runc"; done
		mount -n --bind /bin/false "$(command -v crun)"`)
	must(t, err)
	must(t, h.StartDaemon(t.Context()))
	c.on(h, 0, "init")
	c.untilPrints(h, "cannot run containers: crun does not work", "status")

	_, err = h.Exec(t.Context(), "sh", "-c", `umount -n "$(command -v crun)"`)
	must(t, err)
	c.untilPrints(h, "1/1 nodes", "status")
}
