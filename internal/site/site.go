// Package site backs up a cluster's own state to its backup targets or workers, and brings the cluster back
// from a target after all of its nodes are lost. It neither makes nor loads volume backups: it asks
// package volumebackup for the restores.
//
// See DESIGN.md for the design rationale.
package site

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/internal/offsite"
	"github.com/gitswarm/gitswarm/internal/site/recovery"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const pollInterval = time.Second

// NoNodeError marks a restore that cannot start until a suitable node joins.
type NoNodeError struct{ Err error }

// Error implements error.
func (e NoNodeError) Error() string { return e.Err.Error() }

func lacksNode(err error) bool {
	_, ok := errors.AsType[NoNodeError](err)
	return ok
}

// Config holds the dependencies of a Controller. All are required.
type Config struct {
	Store  *store.Store
	Log    *slog.Logger
	Images Images

	// Open returns a client for a target that the cluster may write to.
	Open func(ctx context.Context, target string) (*offsite.Target, error)
	// Import records the volume backups on a target that the cluster does not know. The warning
	// says which ones it had to skip.
	Import func(ctx context.Context, target string) (warning string, err error)
	// Export writes the cluster's state in the format of package backup, and returns the number of
	// blobs that no manager has.
	Export func(ctx context.Context, to io.Writer, key string, now time.Time) (missing int, err error)
	// KeepBackup atomically stores a file on a node, and closes the reader.
	KeepBackup func(context.Context, swarm.Backup, io.ReadCloser) (int64, swarm.Digest, error)
	// Image returns the state of the image of one of a stack's services.
	Image func(*store.View, *swarm.Stack, swarm.Service) recovery.Image
	// Content loads a revision.
	Content func(context.Context, swarm.Digest) (*swarm.Stack, error)
	// Restore starts restoring a lost volume. That restore must fail if the volume's own data
	// becomes available first.
	Restore func(context.Context, swarm.Backup) error
}

// Controller backs up the cluster's state and completes a site recovery.
type Controller struct {
	Config

	term     atomic.Pointer[term] // nil unless this manager leads
	recordMu sync.Mutex           // held across the read-modify-write of a swarm.StateBackup
}

// New returns a Controller. It does nothing until Lead is called.
func New(config Config) *Controller { return &Controller{Config: config} }

// term holds a Controller's state for one leadership term.
type term struct {
	*Controller
	jobs controller.Jobs // uploads and imports, by target, so that a target that hangs delays no other

	began        time.Time
	checkedNodes time.Time // when startNodeBackup last looked

	digest        swarm.Digest // of the state; see digestOf
	digested      time.Time
	digestedIndex uint64

	imagesPruned sync.Map // target → time.Time

	mu       sync.Mutex
	refusals map[part]failure   // of restores that did not start
	imports  map[string]failure // by target
	warnings []string           // from imports
	watch    recovery.Watch
}

// failure is an error that has recurred since some time.
type failure struct {
	err         error
	since, last time.Time
}

// part is the data that one restore brings back.
type part struct {
	volume swarm.VolumeID
	slots  swarm.SlotSet
}

// note records the result of an attempt in a map of failures.
func note[K comparable](failures map[K]failure, key K, err error, now time.Time) {
	if err == nil {
		delete(failures, key)
		return
	}
	f, recurring := failures[key]
	if !recurring || lacksNode(f.err) != lacksNode(err) {
		f.since = now
	}
	f.err, f.last = err, now
	failures[key] = f
}

// Lead runs until ctx is done. The next leader continues from the records in the store.
func (c *Controller) Lead(ctx context.Context) error {
	t := &term{Controller: c, began: c.Store.Now(), refusals: map[part]failure{}, imports: map[string]failure{}}
	c.term.Store(t)
	defer c.term.Store(nil)
	defer t.jobs.Wait()
	return controller.Run(ctx, c.Log, controller.Poll("site", pollInterval, func(ctx context.Context) (err error) {
		if len(c.Store.View().BackupTargets()) > 0 && c.Store.Speaks(swarm.RecoveryLevel) {
			err = t.advanceRecovery(ctx)
			t.startDueBackups(ctx)
		}
		t.startNodeBackup(ctx)
		return err
	}))
}

// update changes the record of a target. The change must not modify the record's slices in place.
func (c *Controller) update(ctx context.Context, target string, change func(*swarm.StateBackup)) error {
	c.recordMu.Lock()
	defer c.recordMu.Unlock()
	old := c.Store.View().StateBackup(target)
	next := old
	if change(&next); reflect.DeepEqual(old, next) {
		return nil
	}
	_, err := c.Store.Propose(ctx, store.Command{PutStateBackup: &next})
	return err
}
