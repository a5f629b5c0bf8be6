package builds

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/swarm"
)

// A spare is a copy of a production cache that is made between builds, so that the next new preview does not
// wait for one. It has the modification time of its original, and is outdated once the two differ.

// spareDelay lets the rollout that follows a build start its containers first.
const spareDelay = 10 * time.Second

var errSpareInterrupted = errors.New("the copy was interrupted")

func spareOf(production string) string {
	return strings.TrimSuffix(production, productionExt) + spareExt
}

// partialSpare is the spare that is being written. It has an extension, so that it is evicted after a crash.
func (c caches) partialSpare() string { return filepath.Join(string(c), "partial"+spareExt) }

func hasSpare(production string) bool {
	spare, err := os.Stat(spareOf(production))
	return err == nil && modifiedAt(production, spare.ModTime())
}

func modifiedAt(path string, at time.Time) bool {
	info, err := os.Stat(path)
	return err == nil && info.ModTime().Equal(at)
}

// checkOutSpare makes the spare of a production cache the active image, and reports whether it was current.
func (c caches) checkOutSpare(production string, size int64) (bool, error) {
	if !hasSpare(production) {
		return false, nil
	}
	return c.checkOut(spareOf(production), size)
}

// makeSpare copies a production cache, unless that takes more than room bytes or would evict a cache to stay
// within limit. A build may check the original out at any time, which ends the copy.
func (c caches) makeSpare(ctx context.Context, production string, limit, room int64, pause func() error) error {
	if hasSpare(production) {
		return nil
	}
	if err := errors.Join(c.remove(spareOf(production)), removeImage(c.partialSpare())); err != nil {
		return err
	}
	original, err := os.Stat(production)
	if err != nil {
		return nil //nolint:nilerr // the cache was discarded, or its next build has begun
	}
	_, total, err := c.list()
	if err != nil {
		return err
	}
	copied, err := copyCache(ctx, production, c.partialSpare(), original.Size(), min(room, limit-total), func() error {
		if !modifiedAt(production, original.ModTime()) {
			return errSpareInterrupted
		}
		return pause()
	})
	if copied {
		err = c.checkInSpare(production, original.ModTime())
	}
	return errors.Join(err, removeImage(c.partialSpare()))
}

func (c caches) checkInSpare(production string, version time.Time) error {
	file, err := os.Open(c.partialSpare())
	if errors.Is(err, fs.ErrNotExist) {
		return nil // it was evicted
	} else if err != nil {
		return err
	}
	defer file.Close()
	if err := errors.Join(os.Chtimes(file.Name(), time.Time{}, version), file.Sync()); err != nil {
		return err
	}
	if !modifiedAt(production, version) {
		return errSpareInterrupted
	}
	return os.Rename(file.Name(), spareOf(production))
}

// endBuild asks for a spare of the job's seed, and resumes the copies that the build has interrupted.
func (r *Runner) endBuild(job *Job) {
	if job.maySeed() {
		r.wantedSpares.Store(job.Seed, new(job.Settings.Defaulted()))
	}
	r.builds.Add(-1)
	select {
	case r.idle <- struct{}{}:
	default:
	}
}

// MakeSpares copies the caches that previews start from, while no build runs. It returns when ctx ends.
func (r *Runner) MakeSpares(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.idle:
		}
		if sleep.For(ctx, spareDelay) != nil || len(r.idle) > 0 {
			continue
		}
		for scope, settings := range r.wantedSpares.Range {
			err := r.makeSpare(ctx, scope.(string), settings.(*swarm.BuildSettings))
			if errors.Is(err, errSpareInterrupted) || ctx.Err() != nil {
				continue
			}
			if r.wantedSpares.CompareAndDelete(scope, settings); err != nil {
				r.config.Log.Warn("failed to copy a build cache for the next preview", "err", err)
			}
		}
	}
}

// makeSpare yields to builds, and keeps to their write rate while other programs commit to the node's disks.
func (r *Runner) makeSpare(ctx context.Context, scope string, settings *swarm.BuildSettings) error {
	if r.builds.Load() > 0 {
		return errSpareInterrupted
	}
	flushes := countFlushes()
	return r.caches.makeSpare(ctx, r.caches.path(scope, false), settings.Cache, roomForCopy(r.config.Dir, *settings), func() error {
		if r.builds.Load() > 0 || readDiskCapacity(r.config.Dir).spareDisk() <= 0 {
			return errSpareInterrupted
		}
		earlier := flushes
		if flushes = countFlushes(); flushes == earlier {
			return nil
		}
		return sleep.For(ctx, copyStep*time.Second/time.Duration(settings.WriteRate))
	})
}
