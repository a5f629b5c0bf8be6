package e2e

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/manager/api"
)

const transferPort = 23772

// TestNodesShareImages needs a cluster of its own, whose nodes have no images yet.
func TestNodesShareImages(t *testing.T) {
	c := newImageCluster(t, 4, 3)
	manager, worker := c.Hosts[0], c.Hosts[3]
	size, err := lab.PushLargeApp("shared", 2, 4<<20, c.Cluster)
	must(t, err)
	meter, err := c.MeterRegistry(t.Context(), float64(size)/2) // slow enough for the pulls to overlap
	must(t, err)
	c.rollOutImage(meter.Address+"/app:shared", "mode: global")
	c.until("every node runs the image", func() bool { return len(running(t, c.Hosts...)) == 4 })
	if sent := meter.Sent.Load(); sent < size*9/10 || sent > size*11/10 {
		t.Errorf("the registry sent %d bytes for an image of %d bytes", sent, size)
	}

	// The only replica loses its node while the registry is down and the transfer port is blocked.
	_, err = lab.PushLargeApp("single", 1, 1<<20, c.Cluster)
	must(t, err)
	c.on(manager, 0, "node", "label", worker.Name, "web=yes")
	c.on(manager, 0, "node", "label", c.Hosts[1].Name, "web=yes")
	c.rollOutImage(meter.Address+"/app:single", "placement: {constraints: [node.labels.web == yes]}")
	c.expectExactly(1, "one replica runs", c.Hosts...)
	spare, lost := c.Hosts[1], worker
	if len(running(t, spare)) > 0 {
		spare, lost = lost, spare
	}
	c.until("the other suitable node has a spare copy", func() bool { return len(c.imagesOn(spare)) == 2 })
	if images := c.imagesOn(manager); len(images) != 1 {
		t.Errorf("a node that cannot run the service has its image: %v", images)
	}
	meter.Stop()
	must(t, manager.Silence(transferPort))
	c.on(manager, 0, "node", "label", manager.Name, "web=yes")
	c.on(manager, 0, "node", "label", spare.Name, "web=no")
	must(t, lost.Crash())
	c.expectExactly(1, "the replica starts on a node that never had the image", manager)
}

func TestNodesPullAnImageWhileItsFirstReplicaIsMonitored(t *testing.T) {
	c := newImageCluster(t, 3, 1)
	_, err := lab.PushLargeApp("before", 1, 1<<20, c.Cluster)
	must(t, err)
	c.rollOutImage(c.Registry+"/app:before", "replicas: 3")
	_, err = lab.PushLargeApp("after", 1, 1<<20, c.Cluster)
	must(t, err)

	must(t, c.repo.Write(map[string]string{"shop/compose.yaml": fmt.Sprintf(
		"services: {web: {image: '%s/app:after', deploy: {replicas: 3, update_config: {monitor: 1h}}}}\n", c.Registry)}))
	_, err = c.repo.Push("after")
	must(t, err)
	source := regexp.MustCompile(`src-\w+`).FindString(c.on(c.Hosts[0], 0, "source", "ls"))
	c.on(c.Hosts[0], 0, "source", "sync", source)
	for _, h := range c.Hosts {
		c.until(h.Name+" has both images", func() bool { return len(c.imagesOn(h)) == 2 })
	}
}

func newImageCluster(t *testing.T, nodes, managers int) *cluster {
	onHosts.take(t)
	c := &cluster{hosts: &hosts{}, t: t}
	t.Cleanup(func() {
		if t.Failed() {
			c.explain()
		}
		must(t, c.close())
	})
	var err error
	c.Cluster, err = shared.NewCluster(nodes)
	must(t, err)
	must(t, c.startWith(managers))
	return c
}

func (c *cluster) commitImage(image, deploy string) (commit string) {
	c.t.Helper()
	must(c.t, c.repo.Write(map[string]string{"shop/compose.yaml": fmt.Sprintf(
		"services:\n  web:\n    image: %s\n    stop_grace_period: 1s\n    deploy: {update_config: {monitor: 0s, parallelism: 0}, %s}\n", image, deploy)}))
	commit, err := c.repo.Push(image)
	must(c.t, err)
	return commit
}

func (c *cluster) rollOutImage(image, deploy string) {
	c.t.Helper()
	c.on(c.Hosts[0], 0, "status", "--wait", "--revision", c.commitImage(image, deploy), "--timeout", "2m")
}

// imagesOn returns a node's images, or none if it does not respond.
func (c *cluster) imagesOn(h *lab.Host) []api.Image {
	output, _ := c.Hosts[0].Run(c.t.Context(), "image", "ls", "--node", h.Name, "-o", "json")
	var nodes []api.NodeImages
	if json.NewDecoder(strings.NewReader(output)).Decode(&nodes) != nil || len(nodes) == 0 {
		return nil
	}
	return nodes[0].Images
}
