package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

func TestFilesOutsideVolumesAreNotLostSilently(t *testing.T) {
	c := newImageCluster(t, 1, 1)
	host := c.Hosts[0]
	run := func(args ...string) string { t.Helper(); return c.on(host, 0, args...) }
	const dir = "/mnt/db"
	disk := filepath.Join(host.Dir, "disk")
	must(t, os.MkdirAll(disk+"/db", 0o755))
	must(t, os.WriteFile(disk+"/db/rows", []byte("orders"), 0o644))
	mount := func(args ...string) {
		t.Helper()
		_, err := host.Exec(t.Context(), append(append([]string{"mount", "--no-mtab"}, args...), "/mnt")...)
		must(t, err)
	}
	mount("--bind", disk)
	commit := func(release int) string {
		t.Helper()
		must(t, c.repo.Write(map[string]string{"shop/site/index.html": "hello", "shop/compose.yaml": fmt.Sprintf(
			"services: {db: {image: %s/app:v1, environment: {RELEASE: %d}, volumes: ['%s:/data', './site:/site'], stop_grace_period: 1s, %s}}\n",
			c.Registry, release, dir, instant)}))
		commit, err := c.repo.Push("release")
		must(t, err)
		return commit
	}
	run("status", "--wait", "--revision", commit(1), "--timeout", "2m")

	run("exec", "shop/db", "--", "/app", "write", "/site/upload", "picture")
	c.untilPrints(host, "shop/site", "volume", "ls")
	run("status", "--wait", "--revision", commit(2), "--timeout", "2m")
	expect(t, "the upload after a release", run("exec", "shop/db", "--", "/app", "cat", "/site/upload"), "picture")

	must(t, host.Crash())
	must(t, host.Boot())
	mount("-t", "tmpfs", "tmpfs")
	must(t, host.StartDaemon(t.Context()))
	c.untilPrints(host, "volume abandon "+dir, "status")
	mount("--bind", disk)
	c.untilPrints(host, "orders", "exec", "shop/db", "--", "/app", "cat", "/data/rows")
	expect(t, "the upload after a crash", run("exec", "shop/db", "--", "/app", "cat", "/site/upload"), "picture")

	run("stop", "shop", "--wait")
	must(t, os.RemoveAll(disk+"/db"))
	run("start", "shop")
	c.untilPrints(host, "volume abandon "+dir, "status")
	if _, err := os.Stat(disk + "/db"); err == nil {
		t.Error("the missing directory was created")
	}
	run("volume", "abandon", dir)
	run("status", "--wait", "--timeout", "2m")
}
