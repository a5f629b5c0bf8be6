package nodeagent

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/runtime"
	"github.com/gitswarm/gitswarm/swarm"
)

// NeededImages succeeds in the first session only.
func (m *manager) NeededImages(context.Context, string) ([]swarm.NeededImage, error) {
	if m.opened() > 1 {
		return nil, errors.New("a rendered stack is unreadable")
	}
	return []swarm.NeededImage{{Manifest: "previous", Service: "shop/web", Rollback: true}, {Manifest: "cron", Service: "shop/job"}}, nil
}

// smallDisk is under pressure while it holds more images than its capacity.
type smallDisk struct {
	images   []swarm.NodeImage
	capacity int
}

func (d *smallDisk) Images(context.Context) ([]swarm.NodeImage, error) {
	return slices.Clone(d.images), nil
}
func (d *smallDisk) DiskPressure(incoming int64) bool {
	return len(d.images)+int(incoming) > d.capacity
}
func (d *smallDisk) SetImageCollector(runtime.ImageCollector) {}

func (d *smallDisk) RemoveImage(_ context.Context, image swarm.NodeImage) (bool, error) {
	d.images = slices.DeleteFunc(d.images, func(other swarm.NodeImage) bool { return other.Manifest == image.Manifest })
	return true, nil
}

func TestImageGCRemovesOldestUnusedImagesOnly(t *testing.T) {
	bubble(t, func(n *node) {
		disk := &smallDisk{capacity: 6}
		add := func(manifest swarm.Digest, days time.Duration, use swarm.ImageUse) {
			disk.images = append(disk.images, swarm.NodeImage{Manifest: manifest, LastUsed: time.Now().Add(-days * 24 * time.Hour), Use: use})
		}
		add("running", 40, swarm.ImageRunning)
		add("previous", 30, swarm.ImageUnused)
		add("cron", 20, swarm.ImageUnused)
		add("expired", 8, swarm.ImageUnused)
		add("older", 2, swarm.ImageUnused)
		add("newer", 1, swarm.ImageUnused)
		collect := func(incoming int64, want ...swarm.Digest) {
			t.Helper()
			n.agent.collectImages(n.t.Context(), disk, incoming)
			if !slices.EqualFunc(disk.images, want, func(image swarm.NodeImage, manifest swarm.Digest) bool { return image.Manifest == manifest }) {
				t.Errorf("with %d incoming, the disk has %v, want %v", incoming, disk.images, want)
			}
		}
		collect(0, "running", "previous", "cron", "older", "newer")
		collect(2, "running", "previous", "cron", "newer")
		collect(100, "running", "previous", "cron")
		if removed := n.agent.images.removed.Load(); removed != 3 {
			t.Errorf("removed counter = %d, want 3", removed)
		}

		n.stop()
		n.start()
		add("unknown", 30, swarm.ImageUnused)
		collect(100, "running", "previous", "cron", "unknown") // the manager returns an error
	})
}

func TestImageSizesAreReadOncePerInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := &smallDisk{capacity: 2, images: []swarm.NodeImage{{Size: 1}, {Size: 20}}}
		agent := New(Config{Runtime: struct {
			Runtime
			*smallDisk
		}{smallDisk: disk}})
		expect := func(want ImageStats) {
			t.Helper()
			if got, err := agent.ImageStats(t.Context()); err != nil || got != want {
				t.Errorf("got %+v, %v; want %+v", got, err, want)
			}
		}
		expect(ImageStats{Bytes: 21})
		disk.images = append(disk.images, swarm.NodeImage{Size: 300})
		expect(ImageStats{Bytes: 21, DiskPressure: true})
		time.Sleep(diskCheckInterval)
		expect(ImageStats{Bytes: 321, DiskPressure: true})
	})
}

// seedOnDisk is a seed that takes the space of one image.
type seedOnDisk struct {
	seedStore
	disk *smallDisk
}

func (s seedOnDisk) FreeSeeds(incoming int64) ([]swarm.AsideCopy, error) {
	if !s.disk.DiskPressure(incoming) {
		return nil, nil
	}
	s.disk.capacity++
	return []swarm.AsideCopy{{ID: "seed-1"}}, nil
}

func TestSeedsAreDeletedBeforeImages(t *testing.T) {
	bubble(t, func(n *node) {
		synctest.Wait()
		disk := &smallDisk{capacity: 1, images: []swarm.NodeImage{{Manifest: "unused", LastUsed: time.Now(), Use: swarm.ImageUnused}}}
		n.agent.runtime.seedStore = seedOnDisk{disk: disk}
		if freed := n.agent.collectImages(n.t.Context(), disk, 1); !freed || len(disk.images) != 1 {
			t.Errorf("freed = %v, and %d images are left; want room for the pull, and the image", freed, len(disk.images))
		}
	})
}
