package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"time"

	"github.com/containerd/containerd/v2/core/diff/apply"
	"github.com/containerd/containerd/v2/core/metadata"
	"github.com/containerd/containerd/v2/core/snapshots"
	"github.com/containerd/containerd/v2/plugins/content/local"
	"github.com/containerd/containerd/v2/plugins/diff/walking"
	"github.com/containerd/platforms"
	cachemetadata "github.com/moby/buildkit/cache/metadata"
	"github.com/moby/buildkit/client"
	containerdsnapshot "github.com/moby/buildkit/snapshot/containerd"
	"github.com/moby/buildkit/solver"
	"github.com/moby/buildkit/solver/bboltcachestorage"
	"github.com/moby/buildkit/util/leaseutil"
	"github.com/moby/buildkit/worker"
	"github.com/moby/buildkit/worker/base"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	bolt "go.etcd.io/bbolt"
)

const (
	namespace       = "buildkit"
	snapshotterName = "overlayfs" // BuildKit selects its fast differ by this name
	contentDir      = "content"
)

// buildCache is a BuildKit worker with its stores.
type buildCache struct {
	*base.Worker
	workers *worker.Controller
	keys    solver.CacheManager

	restricted bool // see untrusted.go
}

func nativePlatform() ocispec.Platform { return platforms.Normalize(platforms.DefaultSpec()) }

// openCache starts over with an empty cache if the existing one does not open.
func (b *build) openCache(ctx context.Context) (err error) {
	ctx = context.WithoutCancel(ctx) // cancellation must not look like damage
	if b.state, err = lockState(b.StateDir); err != nil {
		return err
	}
	if err = b.tryOpenCache(ctx); err == nil {
		return nil
	}
	b.progress.warn("discarding the build cache: " + err.Error())
	if err := b.state.discard(); err != nil {
		return err
	}
	return b.tryOpenCache(ctx)
}

func (b *build) tryOpenCache(ctx context.Context) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if r := recover(); r != nil { // how bbolt reports damaged pages
			err = fmt.Errorf("damaged database: %v", r)
		}
	}()
	if b.state.full() {
		return errDiskFull
	}
	if err := b.state.markInUse(b.Time); err != nil {
		return err
	}
	options, err := openStores(ctx, b.state)
	if err != nil {
		return err
	}
	options.Executor = &stepRunner{Request: b.Request, state: b.state}
	c := &buildCache{workers: new(worker.Controller)}
	if c.Worker, err = base.NewWorker(ctx, options); err != nil {
		return err
	}
	c.SourceManager.Register(imageSource{Source: c.ImageSource, images: b.images})
	if b.state.interrupted {
		// A partly copied context no longer matches its recorded checksums.
		unfinished := client.PruneInfo{All: true, Filter: []string{"type==source.local", "type==regular,mutable"}}
		if err := errors.Join(c.CacheMgr.Prune(ctx, nil, unfinished), os.RemoveAll(b.state.timesDir())); err != nil {
			return err
		}
	}
	if b.Untrusted {
		err = b.adoptCache(ctx, c)
	} else {
		err = b.recordInputs()
	}
	if err != nil {
		return err
	}
	keys, err := bboltcachestorage.NewStore(filepath.Join(b.state.cacheDir, "keys.db"))
	if err := errors.Join(err, c.workers.Add(c.Worker)); err != nil {
		return err
	}
	c.keys = solver.NewCacheManager(ctx, "local", keys, worker.NewCacheResultStorage(c.workers))
	b.cache = c
	return nil
}

func openStores(ctx context.Context, s *state) (base.WorkerOpt, error) {
	layers, layersErr := newSnapshotter(ctx, filepath.Join(s.cacheDir, "snapshots"), s.changed)
	blobs, blobsErr := local.NewStore(filepath.Join(s.cacheDir, contentDir))
	records, recordsErr := cachemetadata.NewStore(filepath.Join(s.cacheDir, "records.db"))
	file, fileErr := bolt.Open(filepath.Join(s.cacheDir, "containerd.db"), 0o600, nil)
	if err := cmp.Or(layersErr, blobsErr, recordsErr, fileErr); err != nil {
		return base.WorkerOpt{}, err
	}
	db := metadata.NewDB(file, blobs, map[string]snapshots.Snapshotter{snapshotterName: layers})
	content := containerdsnapshot.NewContentStore(db.ContentStore(), namespace)
	overlays := containerdsnapshot.NewSnapshotter(snapshotterName, db.Snapshotter(snapshotterName), namespace, nil)
	return base.WorkerOpt{
		ID:             "gitswarm",
		Root:           s.cacheDir,
		MountPoolRoot:  filepath.Join(s.runDir, "mounts"),
		Platforms:      []ocispec.Platform{nativePlatform()},
		MetadataStore:  records,
		ContentStore:   content,
		Snapshotter:    volatileSnapshotter{overlays},
		LeaseManager:   leaseutil.WithNamespace(metadata.NewLeaseManager(db), namespace),
		GarbageCollect: db.GarbageCollect,
		Applier:        apply.NewFileSystemApplier(content),
		Differ:         walking.NewWalkingDiff(content),
	}, db.Init(ctx)
}

// prune deletes the least used records until the rest fits in limit bytes, and closes the cache.
func (c *buildCache) prune(ctx context.Context, limit int64) error {
	// The solver releases records in goroutines that cannot be awaited, and those in use are not pruned.
	for delay := time.Millisecond; delay < 2*time.Second; delay *= 2 {
		records, err := c.CacheMgr.DiskUsage(ctx, client.DiskUsageInfo{Filter: []string{"inuse"}})
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(records, func(r *client.UsageInfo) bool { return r.InUse }) {
			break
		}
		time.Sleep(delay)
	}
	var bounds []client.PruneInfo
	if limit > 0 {
		bounds = append(bounds, client.PruneInfo{All: true, MaxUsedSpace: limit})
	}
	return errors.Join(c.CacheMgr.Prune(ctx, nil, bounds...), c.Close())
}
