package e2e

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

func TestReplicaWithAHostDirectoryNeverStartsOnAnEmptyOne(t *testing.T) {
	c := calm(t)
	for _, h := range c.Hosts { // each host gets a directory of its own
		_, err := h.Exec(t.Context(), "mount", "-t", "tmpfs", "tmpfs", "/mnt")
		must(t, err)
		defer h.Exec(t.Context(), "umount", "--lazy", "/mnt") //nolint:errcheck // the mount ends with the host anyway
	}
	c.deploy(1, "    volumes: [/mnt/db:/data]\n", "      placement: {constraints: [node.role == worker]}\n")
	home := c.Hosts[slices.IndexFunc(c.Hosts, func(h *lab.Host) bool { return len(running(t, h)) > 0 })]
	first, rest := running(t, home), c.others(home)

	home.Stop()
	pause(t, 5*time.Second) // a node that is silent for this long would be marked as down
	must(t, home.StartDaemon(t.Context()))
	c.until(home.Name+" is connected", func() bool { return c.connected(home) })
	if survivors(first, c.expectExactly(1, "one replica runs", c.Hosts...)) != 1 {
		t.Fatal("a clean restart of the daemon replaced the replica")
	}

	home.Kill()
	c.untilPrints(c.leader(), "/mnt/db is missing or empty", "ps", "--all", "shop")
	if elsewhere := running(t, rest...); len(elsewhere) > 0 {
		t.Fatalf("%v runs without the data", elsewhere)
	}
	for _, h := range rest { // as on a shared mount
		_, err := h.Exec(t.Context(), "mkdir", "-p", "/mnt/db/rows")
		must(t, err)
	}
	c.expectExactly(1, "the replica fails over to a node that has the files", rest...)
	must(t, home.StartDaemon(t.Context()))
	c.expectExactly(1, "one replica runs", c.Hosts...)
}

func TestReplicaDoesNotReturnToAHostDirectoryThatWasCopiedAway(t *testing.T) {
	c := calm(t)
	on := func(h *lab.Host, command ...string) {
		t.Helper()
		_, err := h.Exec(t.Context(), command...)
		must(t, err)
	}
	for _, h := range c.Hosts { // each host gets a copy of its own
		on(h, "sh", "-c", "mount -t tmpfs tmpfs /mnt && mkdir /mnt/copied && echo old > /mnt/copied/rows")
		defer h.Exec(t.Context(), "umount", "--lazy", "/mnt") //nolint:errcheck // the mount ends with the host anyway
	}
	c.deploy(1, "    volumes: [/mnt/copied:/data]\n", "      placement: {constraints: [node.role == worker]}\n")
	holder := func() *lab.Host {
		return c.Hosts[slices.IndexFunc(c.Hosts, func(h *lab.Host) bool { return len(running(t, h)) > 0 })]
	}
	old := holder()
	c.on(c.leader(), 0, "node", "drain", old.Name, "--yes")
	c.expectExactly(1, "the replica moves to the other worker", c.others(old)...)
	c.on(c.leader(), 0, "node", "activate", old.Name)
	home := holder()
	on(home, "sh", "-c", "echo new > /mnt/copied/rows")
	c.on(c.leader(), 0, "restart", "shop/web", "--wait") // a node looks at the files when a container ends

	home.Kill()
	c.untilPrints(c.leader(), "/mnt/copied has outdated files", "ps", "--all", "shop")
	if returned := running(t, old); len(returned) > 0 {
		t.Fatalf("%v runs on the outdated files", returned)
	}
	on(old, "touch", "/mnt/copied")
	c.expectExactly(1, "the replica starts on files that a user has accepted", old)
	must(t, home.StartDaemon(t.Context()))
	c.expectExactly(1, "one replica runs", c.Hosts...)
}

func TestHostDirectoryWaitsForADrainedNodeAndIsRestoredToAnother(t *testing.T) {
	c := calm(t)
	t.Cleanup(func() {
		if !t.Failed() { // later tests expect no backups
			must(t, five.close())
		}
	})
	for _, h := range c.Hosts { // each host gets a directory of its own
		_, err := h.Exec(t.Context(), "mount", "-t", "tmpfs", "tmpfs", "/mnt")
		must(t, err)
		defer h.Exec(t.Context(), "umount", "--lazy", "/mnt") //nolint:errcheck // the mount ends with the host anyway
	}
	run := func(args ...string) string { t.Helper(); return c.on(c.leader(), 0, args...) }
	write := func(text string) { run("exec", "shop/web.1", "--", "/app", "write", "/data/file", text) }
	expectFile := func(want string) {
		c.untilPrints(c.leader(), want, "exec", "shop/web.2", "--", "/app", "cat", "/data/file")
	}
	c.deploy(2, "    volumes: [/mnt/uploads:/data]\n", "      placement: {constraints: [node.role == worker]}\n")
	home := c.Hosts[slices.IndexFunc(c.Hosts, func(h *lab.Host) bool { return len(running(t, h)) > 0 })]
	write("first")
	expectFile("first")
	c.untilPrints(c.leader(), "host directory /mnt/uploads", "volume", "ls")

	run("volume", "backup", "shop")
	expectFile("first")
	run("status", "--wait", "--timeout", "2m")
	write("second")
	run("volume", "restore", "/mnt/uploads")
	expectFile("first")
	run("volume", "undo", "/mnt/uploads")
	expectFile("second")

	run("node", "drain", home.Name, "--wait")
	c.untilPrints(c.leader(), "which is drained", "status")
	if elsewhere := running(t, c.Hosts...); len(elsewhere) > 0 {
		t.Fatalf("%v runs without the data", elsewhere)
	}
	rest := c.others(home)
	run("volume", "restore", "/mnt/uploads", "--node", rest[len(rest)-1].Name) // the other worker
	expectFile("first")
	if kept, err := home.Exec(t.Context(), "cat", "/mnt/uploads/file"); err != nil || !strings.Contains(kept, "second") {
		t.Errorf("the drained node has %q (%v), want its files untouched", kept, err)
	}

	must(t, c.repo.Write(map[string]string{"shop/compose.yaml": "name: store\nx-gitswarm: {was: shop}\nservices:\n" +
		"  web: {image: " + c.Registry + "/app:v1, stop_grace_period: 2s, volumes: [/mnt/uploads:/data], deploy: {update_config: {monitor: 0s}}}\n"}))
	commit, err := c.repo.Push("rename shop")
	must(t, err)
	run("status", "--wait", "--revision", commit, "--timeout", "2m")
	run("exec", "store/web", "--", "/app", "write", "/data/file", "renamed")
	run("volume", "restore", "/mnt/uploads")
	c.untilPrints(c.leader(), "first", "exec", "store/web", "--", "/app", "cat", "/data/file")
	run("volume", "undo", "store/@mnt@uploads")
	c.untilPrints(c.leader(), "renamed", "exec", "store/web", "--", "/app", "cat", "/data/file")
	run("volume", "backup", "store")
}
