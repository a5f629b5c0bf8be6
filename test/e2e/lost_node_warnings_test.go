//go:build workflows

package e2e

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

func TestCommandsWarnAboutAHungOrLostNode(t *testing.T) {
	c := newSoftwareCluster(t)
	const file = `services:
  db:
    image: %s/app:v1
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
	c.on(survivor, 0, "volume", "backup", "shop/data")
	c.on(survivor, 0, "status", "shop", "--wait", "--timeout", "2m")

	must(t, lost.Pause(t.Context()))
	status, err := lost.Spawn("status", nil, c.Bin, "status")
	must(t, err)
	t.Cleanup(status.Kill)
	c.until("status reports the hung daemon", func() bool {
		log, _ := os.ReadFile(filepath.Join(lost.Dir, "status.log"))
		return bytes.Contains(log, []byte("is not responding"))
	})

	var plan string
	c.until("a failover would lose writes", func() bool {
		plan, _ = survivor.Run(t.Context(), "volume", "failover", "shop/data", "--dry-run")
		return strings.Contains(plan, "LOST")
	})
	expect(t, "the failover's plan", plan, "newer than the standby copy", "`gitswarm volume restore shop/data 20")
	expect(t, "stop", c.on(survivor, 0, "stop", "shop", "--wait"), lost.Name+" is down, so its containers may run")
	lost.Resume()
}
