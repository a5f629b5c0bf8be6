package e2e

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/procfs"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// The health check is nearly always running, and one failure ends the task.
const syncedStack = `services:
  db:
    image: %s/postgres:debian
    entrypoint: [sleep, infinity]
    stop_signal: SIGKILL
    volumes: ["data:/var/lib/postgresql/data"]
    healthcheck: {test: [CMD, sleep, "0.2"], interval: 10ms, timeout: 20s, retries: 1}
    deploy: {placement: {constraints: [node.role == worker]}, update_config: {monitor: 0s}}
    x-gitswarm: {standby: {interval: 1h, max_pause: 1m}}
volumes:
  data:
`

// TestASyncAvoidsTheManagerUnlessAFirewallIsInTheWay also checks that the pauses do not fail health
// checks, which the OCI runtime cannot start in a frozen container.
func TestASyncAvoidsTheManagerUnlessAFirewallIsInTheWay(t *testing.T) {
	onHosts.take(t)
	own, err := shared.NewCluster(3)
	must(t, err)
	t.Cleanup(func() { must(t, own.Close()) })
	c, manager := &cluster{hosts: &hosts{Cluster: own}, t: t}, own.Hosts[0]
	for _, h := range c.Hosts {
		must(t, h.StartDaemon(t.Context()))
	}
	must(t, c.Form(1, lab.Typed(t.Context())))
	must(t, c.PushSoftware(t.Context(), "postgres"))
	repo, url, err := c.NewRepo("repo")
	must(t, err)
	must(t, repo.Write(map[string]string{"shop/compose.yaml": fmt.Sprintf(syncedStack, c.Registry)}))
	commit, err := repo.Push("add the stack")
	must(t, err)
	c.on(manager, 0, "source", "add", "--repo", url, "--branch", "main", "--yes")
	c.on(manager, 0, "status", "--wait", "--revision", commit, "--timeout", "3m")
	c.on(manager, 0, "volume", "sync", "shop/data")
	from, to := c.Hosts[1], c.Hosts[2]
	if !globExists(volumePath(from, "shop/data")) {
		from, to = to, from
	}

	syncNewData := func() (throughManager bool) {
		t.Helper()
		content := make([]byte, 16<<20)
		_, _ = rand.Read(content)
		must(t, os.WriteFile(volumePath(from, "shop/data/_data/file"), content, 0o600))
		before := bytesReceived(t, manager)
		c.on(manager, 0, "volume", "sync", "shop/data")
		copied, err := os.ReadFile(filepath.Join(volumePath(to, ".standby"), "shop%2Fdata/volume/_data/file"))
		if must(t, err); !slices.Equal(copied, content) {
			t.Fatal("the copy differs")
		}
		return bytesReceived(t, manager)-before > uint64(len(content))/2
	}
	if syncNewData() {
		t.Error("the data went through the manager")
	}
	_, err = to.Exec(t.Context(), "nft", "add table inet firewall; add chain inet firewall in { type filter hook input priority 0; }; "+
		"add rule inet firewall in tcp dport 23772 drop")
	must(t, err)
	if syncNewData() {
		t.Error("the data went through the manager, although the destination can connect to the source")
	}
	must(t, from.Silence(23772))
	if !syncNewData() {
		t.Error("the data went through a closed port")
	}
	if tasks := c.on(manager, 0, "ps", "-a"); strings.Count(tasks, "db.1") != 1 {
		t.Errorf("the task was replaced:\n%s", tasks)
	}
}

func bytesReceived(t *testing.T, h *lab.Host) uint64 {
	daemon, err := procfs.NewProc(h.PID())
	must(t, err)
	devices, err := daemon.NetDev()
	must(t, err)
	return devices["eth0"].RxBytes
}
