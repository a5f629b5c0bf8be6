package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

func TestOneManagersStateIsEnoughToGoOnWhenTheOthersAreLostForGood(t *testing.T) {
	c := calm(t)
	c.deploy(10, "", "")
	left, lost := c.Hosts[1], []*lab.Host{c.Hosts[0], c.Hosts[2]}
	kept := running(t, c.others(lost...)...)
	for _, h := range lost {
		must(t, h.Wipe())
	}

	c.on(left, 0, "init", "--force-new-cluster")
	c.expectExactly(10, "all replicas run on what is left", c.others(lost...)...)
	if n := survivors(kept, running(t, c.others(lost...)...)); n != len(kept) {
		t.Errorf("%d of %d containers were left alone, want all", n, len(kept))
	}
	c.managersJoin(left, lost)
	c.staysExactly(10)
}

func TestABackupBringsTheClusterBackOntoAnEmptyMachine(t *testing.T) {
	c := calm(t)
	c.deploy(10, "", "")
	folder := t.TempDir()
	file, key := filepath.Join(folder, "cluster.gsb"), filepath.Join(folder, "key")
	must(t, os.WriteFile(key, []byte("a key of thirty-two characters!!\n"), 0o600))
	c.on(c.Hosts[1], 0, "backup", file, "--key-file", key)
	workers := c.Hosts[managers:]
	kept := running(t, workers...)
	first := c.Hosts[0]
	before := c.node(first, first).ID
	for _, h := range c.Hosts[:managers] {
		must(t, h.Wipe())
	}

	must(t, first.Boot())
	must(t, first.StartDaemon(t.Context()))
	c.on(first, 0, "restore", file, "--key-file", key, "--advertise", first.Address)
	c.expectExactly(10, "all replicas run on what is left", append(workers, first)...)
	if n := survivors(kept, running(t, workers...)); n != len(kept) {
		t.Errorf("%d of %d containers of the workers were left alone, want all", n, len(kept))
	}
	c.on(first, 0, "node", "rm", "--force", before)
	c.managersJoin(first, c.Hosts[1:managers])
	c.staysExactly(10)
}

// TestRestoredClusterFindsNewerVolumeBackups loses the only manager together with a volume. Its
// newest volume backup was made after the cluster backup.
func TestRestoredClusterFindsNewerVolumeBackups(t *testing.T) {
	onHosts.take(t)
	c := &cluster{hosts: &hosts{}, t: t}
	t.Cleanup(func() { must(t, c.close()) })
	var err error
	c.Cluster, err = shared.NewCluster(2)
	must(t, err)
	must(t, c.startWith(1))
	manager := c.Hosts[0]
	c.until("the worker is ready", func() bool { return c.node(manager, c.Hosts[1]).State == "ready" })
	must(t, c.repo.Write(map[string]string{"shop/compose.yaml": fmt.Sprintf(`services:
  db:
    image: %s/app:v1
    volumes: ["data:/data"]
    deploy: {update_config: {monitor: 0s}, placement: {constraints: [node.role == manager]}}
    x-gitswarm: {backup: {keep: 1}}
volumes: {data: {}}
`, c.Registry)}))
	commit, err := c.repo.Push("shop: begin")
	must(t, err)
	c.on(manager, 0, "status", "shop", "--wait", "--revision", commit)
	backUp := func(text string) {
		c.until("the service writes "+text, func() bool {
			_, exit := manager.Run(t.Context(), "exec", "shop/db", "--", "/app", "write", "/data/note", text)
			return exit == 0
		})
		c.on(manager, 0, "volume", "backup", "shop/data")
	}

	backUp("older")
	file, key := filepath.Join(t.TempDir(), "cluster.gsb"), filepath.Join(t.TempDir(), "key")
	must(t, os.WriteFile(key, []byte("a key of thirty-two characters!!\n"), 0o600))
	c.on(manager, 0, "backup", file, "--key-file", key)
	backUp("newer")
	lost := c.node(manager, manager).ID
	must(t, manager.Wipe())

	must(t, manager.Boot())
	must(t, manager.StartDaemon(t.Context()))
	c.on(manager, 0, "restore", file, "--key-file", key, "--advertise", manager.Address)
	c.on(manager, 0, "node", "rm", "--force", lost)
	c.until("the volume is restored", func() bool {
		_, exit := manager.Run(t.Context(), "volume", "restore", "shop/data")
		return exit == 0
	})
	expect(t, "restored volume", c.on(manager, 0, "exec", "shop/db", "--", "/app", "cat", "/data/note"), "newer")
}

// managersJoin brings hosts with empty disks back as managers, and forgets who
// they were.
func (c *cluster) managersJoin(at *lab.Host, empty []*lab.Host) {
	c.t.Helper()
	for _, h := range empty {
		id := c.node(at, h).ID
		if !h.Booted() {
			must(c.t, h.Boot())
		}
		must(c.t, h.StartDaemon(c.t.Context()))
		must(c.t, h.Join("manager", at, lab.Typed(c.t.Context())))
		c.on(at, 0, "node", "rm", "--force", id)
	}
	must(c.t, c.settle())
}
