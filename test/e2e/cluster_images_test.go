//go:build builds

package e2e

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

func TestPushedImageSurvivesItsNodesAndTheCluster(t *testing.T) {
	c := newImageCluster(t, 4, 1)
	manager, dir := c.Hosts[0], t.TempDir()
	archive, file, key := filepath.Join(dir, "app.tar"), filepath.Join(dir, "backup"), filepath.Join(dir, "key")
	must(t, c.ExportImage("app:v1", archive))
	c.on(manager, 0, "node", "drain", manager.Name)
	c.on(manager, 0, "image", "push", archive, "shop/web:1")
	holders := slices.DeleteFunc(c.others(), func(h *lab.Host) bool { return len(c.imagesOn(h)) == 0 })
	if len(holders) != 2 {
		t.Fatalf("%d nodes have the image, want 2", len(holders))
	}
	first, second, third := holders[0], holders[1], c.others(manager, holders[0], holders[1])[0]
	has := func(h *lab.Host) func() bool { return func() bool { return len(c.imagesOn(h)) == 1 } }

	first.Kill() // ends the protection that every new image has
	must(t, first.StartDaemon(t.Context()))
	c.until("the node is back", has(first))
	expect(t, "prune", c.on(manager, 0, "image", "prune", "--all", "--node", first.Name), "0 images removed")
	expect(t, "the list", c.on(manager, 0, "image", "ls", "--node", first.Name), "stored", "web:1")

	must(t, third.Silence(transferPort))
	c.on(manager, 0, "node", "drain", first.Name)
	c.until("a node behind a firewall replaces the drained one", has(third))
	c.until("the drained node may remove its copy", func() bool {
		return strings.Contains(c.on(manager, 0, "image", "prune", "--node", first.Name), "1 image removed")
	})

	must(t, second.Crash())
	must(t, os.RemoveAll(containerdDir(second)))
	must(t, second.Boot())
	must(t, second.StartDaemon(t.Context()))
	c.until("a node that lost its images gets its copy again", has(second))

	c.rollOutImage("gitswarm.internal/shop/web:1", "replicas: 1")
	must(t, second.Wipe())
	c.until("status warns", func() bool {
		output, _ := manager.Run(t.Context(), "status")
		return strings.Contains(output, "only one node has this image")
	})

	must(t, os.WriteFile(key, []byte("a passphrase that is long enough"), 0o600))
	c.on(manager, 0, "backup", file, "--key-file", key)
	for _, h := range c.others(second) {
		must(t, h.Wipe())
	}
	must(t, manager.Boot())
	must(t, manager.StartDaemon(t.Context()))
	c.on(manager, 0, "restore", file, "--key-file", key, "--advertise", manager.Address)
	c.expectExactly(1, "the restored cluster runs the image", manager)
}

func containerdDir(h *lab.Host) string { return filepath.Join(h.Dir, "data", "containerd") }

func TestPullSurvivesFaultyPeers(t *testing.T) {
	c := newImageCluster(t, 3, 1)
	manager, source, receiver := c.Hosts[0], c.Hosts[1], c.Hosts[2]
	size, err := lab.PushLargeApp("large", 1, 40<<20, c.Cluster)
	must(t, err)
	meter, err := c.MeterRegistry(t.Context(), float64(size)/15)
	must(t, err)
	c.on(manager, 0, "node", "label", source.Name, "web=yes")
	commit := c.commitImage(meter.Address+"/app:large", "mode: global, placement: {constraints: [node.labels.web == yes]}")
	manager.Run(t.Context(), "status", "--wait", "--revision", commit, "--timeout", "1s") // fetches the commit
	c.until("the download begins", func() bool { return meter.Sent.Load() > 1<<20 })
	c.on(manager, 0, "node", "label", receiver.Name, "web=yes")
	c.until("most of the image is downloaded", func() bool { return meter.Sent.Load() > size*7/10 })
	must(t, source.Crash())
	c.expectExactly(1, "the receiver completes the image from the registry", receiver)
	if sent := meter.Sent.Load(); sent > size*14/10 {
		t.Errorf("the registry sent %d bytes for an image of %d bytes, so the receiver started over", sent, size)
	}

	blobs := filepath.Join(containerdDir(receiver), "io.containerd.content.v1.content", "blobs")
	must(t, filepath.Walk(blobs, func(path string, info fs.FileInfo, err error) error {
		if err != nil || info.Size() < 1<<20 {
			return err
		}
		return os.WriteFile(path, make([]byte, info.Size()), 0o444)
	}))
	before := meter.Sent.Load()
	c.on(manager, 0, "node", "label", manager.Name, "web=yes")
	c.expectExactly(1, "a node whose peer has corrupt layers runs the image", manager)
	if sent := meter.Sent.Load() - before; sent < size/2 {
		t.Errorf("the registry sent only %d bytes to replace the corrupt layers", sent)
	}
}
