package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// TestServiceSurvivesDrainAndLossOfItsNode drains the node of a volume, and then cuts the new node off
// while the service runs there. Finally, it switches over to the new standby copy.
func TestServiceSurvivesDrainAndLossOfItsNode(t *testing.T) {
	c := newManagerCluster(t)
	const file = `services:
  db:
    image: %s/app:v1
    restart: "no"
    volumes: ["data:/data"]
    deploy: {update_config: {monitor: 0s}}
    x-gitswarm: {standby: {interval: 1h}, failover: {max_data_loss: 2h}}
volumes: {data: {}}
`
	must(t, c.repo.Write(map[string]string{"shop/compose.yaml": fmt.Sprintf(file, c.Registry)}))
	commit, err := c.repo.Push("shop: begin")
	must(t, err)
	c.on(c.leader(), 0, "status", "shop", "--wait", "--revision", commit, "--timeout", "4m")
	write := func(text string) { c.on(c.leader(), 0, "exec", "shop/db", "--", "/app", "write", "/data/note", text) }
	serves := func(via *lab.Host, want string) {
		c.until("the service reads "+want, func() bool {
			output, exit := via.Run(t.Context(), "exec", "shop/db", "--", "/app", "cat", "/data/note")
			return exit == 0 && strings.TrimSpace(output) == want
		})
	}
	syncNow := func() {
		c.until("a sync succeeds", func() bool {
			_, exit := c.leader().Run(t.Context(), "volume", "sync", "shop/data")
			return exit == 0
		})
	}

	syncNow()
	write("before the drain")
	first := c.hostOfOnlyTask()
	expect(t, "drain", c.on(first, 0, "node", "drain", first.Name, "--wait"), "moving shop/data to")
	serves(first, "before the drain")
	c.on(first, 0, "node", "activate", first.Name)

	write("synced")
	syncNow()
	write("never synced")
	lost := c.hostOfOnlyTask()
	must(t, lost.Cut())
	survivor := c.others(lost)[0]
	c.until("another node runs the service", func() bool { return len(running(t, c.others(lost)...)) > 0 })
	if old := running(t, lost); len(old) > 0 {
		t.Errorf("%v still runs on the node that is cut off", old)
	}
	serves(survivor, "synced")

	must(t, lost.Heal())
	c.until("the old data is listed", func() bool {
		output, _ := survivor.Run(t.Context(), "volume", "ls")
		return strings.Contains(output, lost.Name+" keeps the data from before the failover")
	})
	notes, err := filepath.Glob(volumePath(lost, ".aside/shop/data/*/_data/note"))
	if err != nil || len(notes) == 0 {
		t.Fatalf("the old node set nothing aside: %v", err)
	}
	kept, err := os.ReadFile(notes[len(notes)-1])
	must(t, err)
	expect(t, "the data that was set aside", string(kept), "never synced")
	serves(survivor, "synced")

	syncNow()
	write("after the last sync")
	expect(t, "switchover", c.on(survivor, 0, "volume", "failover", "shop/data"), "no data is lost", "keeps the old copy")
	serves(survivor, "after the last sync")
}

// TestNodeLostDuringAFileBackupFailsOver syncs while a backup has locked the volume. The backup waits
// for the container, which ignores SIGTERM.
func TestNodeLostDuringAFileBackupFailsOver(t *testing.T) {
	c := newSoftwareCluster(t)
	must(t, c.PushSoftware(t.Context(), "postgres"))
	const file = `services:
  db:
    image: %s/postgres:debian
    entrypoint: [sleep, infinity]
    stop_grace_period: 5m
    volumes: ["data:/data"]
    deploy: {update_config: {monitor: 0s}}
    x-gitswarm: {standby: {interval: 1h}, backup: {keep: 1}}
volumes: {data: {}}
`
	must(t, c.repo.Write(map[string]string{"shop/compose.yaml": fmt.Sprintf(file, c.Registry)}))
	commit, err := c.repo.Push("shop: begin")
	must(t, err)
	c.on(c.leader(), 0, "status", "shop", "--wait", "--revision", commit, "--timeout", "4m")
	lost := c.Hosts[slices.IndexFunc(c.Hosts, func(h *lab.Host) bool { return globExists(volumePath(h, "shop/data")) })]
	survivor := c.others(lost)[0]
	c.on(survivor, 0, "volume", "sync", "shop/data")

	var backup sync.WaitGroup
	t.Cleanup(backup.Wait)
	backup.Go(func() { survivor.Run(t.Context(), "volume", "backup", "shop/data") })
	c.until("the backup stops the service", func() bool {
		return strings.Contains(c.on(survivor, 0, "ps", "shop/db"), "backed up")
	})
	must(t, os.WriteFile(volumePath(lost, "shop/data/_data/note"), []byte("during the backup"), 0o600))
	c.on(survivor, 0, "volume", "sync", "shop/data")
	must(t, os.Remove(volumePath(lost, "shop/data/identity.json")))
	expect(t, "sync of other files", c.on(survivor, 1, "volume", "sync", "shop/data"), "was replaced by other files")

	must(t, lost.Crash())
	c.until("the node is down", func() bool {
		output, _ := survivor.Run(t.Context(), "volume", "failover", "shop/data", "--dry-run")
		return strings.Contains(output, "from the standby copy") || strings.Contains(output, "no longer has")
	})
	c.on(survivor, 0, "volume", "failover", "shop/data", "--yes")
	c.until("the service reads the last write", func() bool {
		output, _ := survivor.Run(t.Context(), "exec", "shop/db", "--", "cat", "/data/note")
		return output == "during the backup"
	})
}

// hostOfOnlyTask returns the host of the cluster's only container.
func (c *cluster) hostOfOnlyTask() (found *lab.Host) {
	c.t.Helper()
	c.until("one container runs", func() bool {
		for _, h := range c.Hosts {
			if len(running(c.t, h)) > 0 {
				found = h
			}
		}
		return len(running(c.t, c.Hosts...)) == 1
	})
	return found
}
