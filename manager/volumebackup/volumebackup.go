// Package volumebackup backs up and restores volumes according to the policies that package
// backuppolicy gives them. A backup is the output of a command in the service's container (a
// dump) or an archive of the volume's files, and is stored on another node or a backup target.
// Progress is recorded in the Raft log, so backups and restores recover from a leader failover. The
// package never inspects the contents of a backup.
//
// See DESIGN.md for the design rationale.
package volumebackup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// level is the first data level at which nodes can store backups.
const level = store.BackupsLevel

const (
	scheduleInterval    = 10 * time.Second // schedules have a resolution of one minute
	restorePollInterval = time.Second      // short, because a user is waiting
)

// Nodes is the interface to the node agents.
type Nodes interface {
	// Command runs a command in a task, copies its standard output to output and waits for it to
	// exit. input may be nil. A non-zero exit code is an error.
	Command(ctx context.Context, request swarm.ExecRequest, input io.Reader, output io.Writer) error
	// KeepBackup stores the reader's data on the backup's node. It reads until EOF and closes the
	// reader.
	KeepBackup(ctx context.Context, backup swarm.Backup, from io.ReadCloser) (size int64, digest swarm.Digest, err error)
	ReadBackup(ctx context.Context, backup swarm.Backup, to io.Writer) error
	// PackVolume writes an archive of an unused volume and returns the digest of its files.
	PackVolume(ctx context.Context, node swarm.NodeID, volume swarm.VolumeID, to io.Writer) (swarm.Digest, error)
	// PackLive is PackVolume for a crash-consistent snapshot of a volume in use.
	PackLive(ctx context.Context, node swarm.NodeID, volume swarm.VolumeID, to io.Writer) (swarm.Digest, error)
	HasFiles(ctx context.Context, node swarm.NodeID, volume swarm.VolumeID) (bool, error)
	// UnpackVolume atomically creates a volume from the output of PackVolume. It closes the reader.
	UnpackVolume(ctx context.Context, node swarm.NodeID, volume swarm.VolumeID, from io.ReadCloser, files swarm.Digest) error
	// ServeBackup sends a node a request that transfers no data, such as deleting a backup.
	ServeBackup(ctx context.Context, node swarm.NodeID, request swarm.BackupRequest) error
}

// Config holds the dependencies of a Controller.
type Config struct {
	Store *store.Store // required
	Nodes Nodes        // required
	Log   *slog.Logger // required

	Blobs Blobs // required for backup targets
	Runs  Runs  // required for services without a long-running task
}

// Blobs reads content by digest.
type Blobs interface {
	Get(ctx context.Context, digest swarm.Digest) ([]byte, error)
}

// Runs starts and stops one-off tasks.
type Runs interface {
	StartRun(ctx context.Context, order control.RunOrder, by string) (swarm.TaskID, error)
	EndRun(id swarm.TaskID)
}

// Contents loads a rendered stack. It returns nil for the empty digest.
type Contents = func(context.Context, swarm.Digest) (*swarm.Stack, error)

// Users returns the live tasks on a node that mount any of the volumes.
type Users = func(view *store.View, node swarm.NodeID, volumes []swarm.VolumeID) []swarm.Task

// Controller runs volume backups and restores.
type Controller struct {
	Config

	calls       chan controller.Call
	current     *term                                                // used only on the Lead goroutine
	propose     func(context.Context, store.Command) (uint64, error) // Store.Propose; replaced in tests
	offsite     offsiteState
	importRound atomic.Int64 // incremented to have the backups of every node listed again
	imported    sync.Map     // importRound at the start of each node's last import, by swarm.NodeID
}

// New returns a Controller. It starts no backups until Lead is called.
func New(config Config) *Controller {
	return &Controller{Config: config, calls: make(chan controller.Call), propose: config.Store.Propose}
}

// term holds a Controller's state for one leadership term.
type term struct {
	*Controller
	contents Contents
	users    Users
	jobs     controller.Jobs
	began    time.Time

	restores    restoreWorkers
	restoreSets sync.Map // the latest *restoreSet, by swarm.StackName

	cancels sync.Map // context.CancelCauseFunc of each running backup, by swarm.VolumeID
	drills  sync.Map // time.Time of this leader's last attempt at a drill that has no result, by swarm.VolumeID

	filled sync.Map // the swarm.KeptVolume.Created at which a volume was found to have files, by its ID and node

	rechecks sync.Map // IDs of the damaged windows from which a recovery has just succeeded

	seeding chan struct{} // has an element while a seed is being prepared

	retries   controller.Retries[string] // of periodic work
	scheduled time.Time                  // when the schedules were last due
	postponed map[scheduled]postponement // used only on the Lead goroutine
}

// Lead runs scheduled and requested backups and restores until ctx is done. The next leader retries
// an interrupted backup, and resumes or fails an interrupted restore.
func (m *Controller) Lead(ctx context.Context, contents Contents, users Users) error {
	t := &term{Controller: m, contents: contents, users: users, began: m.Store.Now(), seeding: make(chan struct{}, 1)}
	defer t.jobs.Wait()
	if err := t.failInterrupted(ctx); err != nil {
		return err
	}
	m.current = t
	c := controller.Poll("backups", restorePollInterval, t.tick)
	c.Calls = m.calls
	return controller.Run(ctx, m.Log, c, t.fillTrigger())
}

// tick advances the restores and, less often, the schedules. The first tick starts neither, so that nodes
// can find a new leader first.
func (t *term) tick(ctx context.Context) error {
	if t.scheduled.IsZero() {
		t.scheduled = time.Now()
		t.reconcileOffsite(ctx)
		return nil
	}
	if elapsed := time.Since(t.scheduled).Round(restorePollInterval); elapsed >= scheduleInterval {
		t.scheduled = t.scheduled.Add(elapsed.Truncate(scheduleInterval))
		controller.Report(ctx, "schedules", t.reconcile(ctx))
	}
	t.cancelStranded(t.Store.View())
	if view := t.Store.View(); slices.ContainsFunc(view.Restores(), func(r swarm.Restore) bool { return previewRemoved(view, r) }) {
		t.jobs.Start(ctx, "data of removed previews", t.purgePreviews)
	}
	t.fillPreviews(ctx, t.Store.View())
	return t.advanceRestores(ctx)
}

// submit hands a function to the Lead goroutine, which sends its result. It fails, and the function never runs, if
// ctx ends first or this manager is not the leader.
func (m *Controller) submit(ctx context.Context, begin func(context.Context, *term) error) (<-chan error, error) {
	leading, stop := m.Store.WhileLeader(ctx)
	defer stop()
	result := make(chan error, 1)
	select {
	case m.calls <- func(ctx context.Context) string { result <- begin(ctx, m.current); return "" }:
		return result, nil
	case <-leading.Done():
		return nil, context.Cause(leading)
	}
}

// runOnLeader runs the given function on the Lead goroutine and returns its result. It fails if
// this manager is not the leader.
func (m *Controller) runOnLeader(ctx context.Context, begin func(context.Context, *term) error) error {
	result, err := m.submit(ctx, begin)
	if err != nil {
		return err
	}
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// failInterrupted marks the backups that a previous leader left running as failed.
func (t *term) failInterrupted(ctx context.Context) error {
	for _, backup := range t.Store.View().Backups() {
		if !backup.Ended.IsZero() {
			continue
		}
		interrupted := backupError{swarm.BackupInterrupted, errors.New("interrupted by a leader change; will retry")}
		if err := t.put(ctx, t.ended(backup, interrupted)); err != nil {
			return err
		}
	}
	return nil
}

// Backups returns all backups, sorted by volume and then oldest first.
func (m *Controller) Backups() []swarm.Backup { return m.Store.View().Backups() }

func (m *Controller) put(ctx context.Context, backup swarm.Backup) error {
	if _, err := m.propose(ctx, store.Command{PutBackup: &backup}); err != nil {
		return fmt.Errorf("record backup %s of volume %s: %w", backup.ID, backup.Volume, err)
	}
	return nil
}
