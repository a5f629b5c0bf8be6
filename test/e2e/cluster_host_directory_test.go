package e2e

import (
	"slices"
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
