package runtime

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestDiskPressureThresholds(t *testing.T) {
	disk := func(sizeGiB, freeGiB, inodes, freeInodes uint64) unix.Statfs_t {
		return unix.Statfs_t{Bsize: 1 << 30, Blocks: sizeGiB, Bfree: freeGiB, Bavail: freeGiB, Files: inodes, Ffree: freeInodes}
	}
	for name, c := range map[string]struct {
		fs       unix.Statfs_t
		incoming int64
		want     bool
	}{
		"20% free":               {disk(100, 20, 1000, 500), 0, false},
		"14% free":               {disk(100, 14, 1000, 500), 0, true},
		"large incoming image":   {disk(100, 20, 1000, 500), 6 << 30, true},
		"small disk, half empty": {disk(2, 1, 1000, 500), 0, true},
		"few inodes":             {disk(100, 90, 1000, 50), 0, true},
		"unlimited inodes":       {disk(100, 90, 0, 0), 0, false},
	} {
		if got := underPressure(c.fs, c.incoming); got != c.want {
			t.Errorf("%s: underPressure() = %t", name, got)
		}
	}
}

func findImage(t *testing.T, manifest swarm.Digest) (swarm.NodeImage, bool) {
	t.Helper()
	all, err := shared.open(t).Images(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	i := slices.IndexFunc(all, func(image swarm.NodeImage) bool { return image.Manifest == manifest })
	if i < 0 {
		return swarm.NodeImage{}, false
	}
	return all[i], true
}

func TestImageOfSupersededContainerIsRemovable(t *testing.T) {
	r := shared.open(t)
	name, manifest := unique(t, "released:v1")
	if err := r.Pull(t.Context(), name, manifest, nil); err != nil {
		t.Fatal(err)
	}
	checkKept := func(when string) {
		t.Helper()
		image, _ := findImage(t, manifest)
		if removed, err := r.RemoveImage(t.Context(), image); removed || err != nil || image.Use == swarm.ImageUnused || image.Size == 0 {
			t.Fatalf("%s: %+v, removed: %t, %v", when, image, removed, err)
		}
	}
	checkKept("between pull and container creation")
	if image, _ := findImage(t, manifest); image.Use != swarm.ImageCurrent {
		t.Errorf("an image without a container is %s, want current", image.Use)
	}
	old := started(t, swarm.TaskSpec{Image: name, Manifest: manifest, Command: []string{"sh", "-c", "echo v1; sleep 1000"}})
	waitLog(t, old.ID, "v1\n")
	checkKept("while the container is running")
	if err := r.Stop(t.Context(), old.ID, "", 0); err != nil {
		t.Fatal(err)
	}
	checkKept("while the container is the replica's latest")

	started(t, tinySpec(t))
	image, _ := findImage(t, manifest)
	if removed, err := r.RemoveImage(t.Context(), image); !removed || err != nil || image.Use != swarm.ImageUnused {
		t.Fatalf("%+v, removed: %t, %v", image, removed, err)
	}
	if _, found := findImage(t, manifest); found {
		t.Error("the image is still listed")
	}
	if _, err := r.client.SnapshotService(snapshotter).Stat(r.namespaced(t.Context()), containerID(old.ID)); err == nil {
		t.Error("the exited container's snapshot still pins the image's layers")
	}
	if got := logOf(t, old.ID); got != "v1\n" {
		t.Errorf("got log %q for the exited container, want v1", got)
	}
}

func TestPullRetriesAfterFreeingDiskSpace(t *testing.T) {
	full := fmt.Errorf("rpc error: write: %s", syscall.ENOSPC.Error())
	for name, c := range map[string]struct {
		err      error
		freed    bool
		attempts int
	}{"freed": {full, true, 2}, "nothing to free": {full, false, 1}, "another error": {errors.New("404"), true, 1}} {
		s := newImageStore(paths{Config{Dir: t.TempDir()}}, nil, nil)
		s.SetImageCollector(func(context.Context, int64) bool { return c.freed })
		attempts := 0
		err := s.retryIfDiskFull(t.Context(), func() error { attempts++; return c.err })
		if attempts != c.attempts || !strings.Contains(fmt.Sprint(err), c.err.Error()) {
			t.Errorf("%s: %d attempts, %v", name, attempts, err)
		}
	}
}
