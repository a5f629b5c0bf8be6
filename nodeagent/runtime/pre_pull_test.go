package runtime

import (
	"context"
	"errors"
	"sync"
	"testing"

	"github.com/containerd/containerd/v2/core/leases"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"

	"github.com/gitswarm/gitswarm/internal/security/tmpfs"
	"github.com/gitswarm/gitswarm/nodeagent/internal/testutil"
	"github.com/gitswarm/gitswarm/swarm"
)

func withoutCredentials(context.Context) swarm.RegistryAccess { return swarm.RegistryAccess{} }

// storeWithRoom returns an image store on the shared containerd that sees a disk of the given size.
func storeWithRoom(t *testing.T, size int) *imageStore {
	t.Helper()
	config := shared.runtime.config
	config.Dir, config.Socket = t.TempDir(), ""
	if err := tmpfs.Mount(config.Dir, size); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := tmpfs.Unmount(config.Dir); err != nil {
			t.Error(err)
		}
	})
	return newImageStore(paths{config}, shared.runtime.client, new(sync.Mutex))
}

func TestOnlyAPrePullGivesWayToDiskPressure(t *testing.T) {
	f := newFront(t)
	image, manifest := unique(t, "no-room:v1")
	s := storeWithRoom(t, minFreeBytes/2)
	if err := s.PrePull(t.Context(), withoutCredentials, f.image(image), manifest); !errors.Is(err, errDiskPressure) {
		t.Errorf("the pre-pull returned %v, want %v", err, errDiskPressure)
	}
	if n := f.blobs.Load(); n != 0 {
		t.Errorf("the pre-pull downloaded %d blobs", n)
	}
	if err := s.Pull(t.Context(), f.image(image), manifest, nil); err != nil {
		t.Errorf("the task's own pull failed: %v", err)
	}
}

func TestPrePulledImageIsUnpacked(t *testing.T) {
	shared.open(t)
	image, manifest := unique(t, "ahead:v1")
	s := storeWithRoom(t, 2*minFreeBytes)
	if err := s.PrePull(t.Context(), withoutCredentials, image, manifest); err != nil {
		t.Fatal(err)
	}
	if ready, err := s.UseImage(t.Context(), image, manifest); !ready {
		t.Errorf("the image is not ready: %v", err)
	}
}

func TestCanceledPrePullLeavesNothingBehind(t *testing.T) {
	f := newFront(t)
	image, manifest := unique(t, "superseded:v1")
	s := storeWithRoom(t, 2*minFreeBytes)
	f.gate = make(chan struct{})
	pulling, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- s.PrePull(pulling, withoutCredentials, f.image(image), manifest) }()
	testutil.Await(t, "the manifest to be stored", func() bool { return f.blobs.Load() > 0 })
	cancel()
	<-done

	ctx := s.namespaced(t.Context())
	testutil.Await(t, "the manifest to be collected", func() bool {
		if lease, err := s.client.LeasesService().Create(ctx, leases.WithRandomID()); err == nil {
			_ = s.client.LeasesService().Delete(ctx, lease, leases.SynchronousDelete) // runs the collector
		}
		_, err := s.client.ContentStore().Info(ctx, digest.Digest(manifest))
		return errdefs.IsNotFound(err)
	})
}
