package volumebackup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/seeding"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/dispatcher"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	// restoreTimeout limits a restore up to its switch, so that a hung command ends eventually.
	restoreTimeout = 24 * time.Hour
	// startTimeout is how long a service may take to become healthy during a restore.
	startTimeout = 15 * time.Minute
)

var errRestoreTimeout = fmt.Errorf("timed out after %s", restoreTimeout)

// restoreWorkers tracks the restores that this leader is working on. All maps are keyed by
// swarm.Restore.Key.
type restoreWorkers struct {
	cancels sync.Map // context.CancelFunc of each restore that this leader is staging
	cleaned sync.Map // failed restores whose staged copy is known to be deleted
	filling sync.Map // in-place restores whose copy or command this leader started
	open    sync.Map // *openCopy of each copy that a client has opened
}

// isRestoring reports whether a restore of volume is in progress. Drills do not count.
func isRestoring(view *store.View, volume swarm.VolumeID) bool {
	_, restoring := view.Restoring(volume)
	return restoring
}

// isRequestedDrill reports whether r is a drill that a user has requested or scheduled. An automatic one, which
// yields, is not. Nor is an open copy, or the preparation of a seed.
func isRequestedDrill(r swarm.Restore) bool {
	return r.Staging.Drill && !r.Staging.Automatic && !r.Staging.Open && r.Staging.Seed == ""
}

// isDrilling reports whether a requested drill of volume is in progress.
func isDrilling(view *store.View, volume swarm.VolumeID) bool {
	return slices.ContainsFunc(view.RestoresOf(volume), func(r swarm.Restore) bool {
		return isRequestedDrill(r) && !r.Phase.Ended()
	})
}

// Restores returns all restores and drills, sorted by volume and then oldest first.
func (m *Controller) Restores() []swarm.Restore { return m.Store.View().Restores() }

// Restore is BeginRestore without options.
func (m *Controller) Restore(ctx context.Context, volume swarm.VolumeID, backup string, to swarm.NodeID, by string) (swarm.Restore, error) {
	return m.BeginRestore(ctx, control.RestoreRequest{Volume: volume, Backup: backup, Node: to}, by)
}

// PlanRestore returns what BeginRestore would do, and changes nothing.
func (m *Controller) PlanRestore(ctx context.Context, request control.RestoreRequest) (control.PlannedRestore, error) {
	plans := make(chan control.PlannedRestore, 1)
	list, err := m.candidates(ctx, request)
	if err == nil {
		err = m.runOnLeader(ctx, func(ctx context.Context, t *term) error {
			view := t.Store.View()
			job, err := t.planFrom(ctx, view, request, list)
			if err == nil {
				err = t.checkNextSteps(ctx, view, request, list, job.next)
			}
			if err == nil {
				plans <- t.describePlan(ctx, view, request, list, job)
			}
			return err
		})
	}
	if err != nil {
		return control.PlannedRestore{}, fmt.Errorf("restore volume %s: %w", m.Store.View().VolumeName(request.Volume).Shown(), err)
	}
	return <-plans, nil
}

func (t *term) describePlan(ctx context.Context, view *store.View, request control.RestoreRequest, list copies.List, job restoreJob) control.PlannedRestore {
	live := copiesOf(view, job.Volume).OfKind(copies.Live).Usable()
	intactOn := func(node swarm.NodeID) swarm.NodeID {
		if !slices.ContainsFunc(live, func(c copies.Copy) bool { return c.Node == node }) {
			return ""
		}
		return node
	}
	mayReturn := func(c copies.Copy) bool {
		_, member := view.Node(c.Node)
		return member || c.Reachable
	}
	plan := control.PlannedRestore{
		Restore: job.Restore, Backup: job.from.Backup, Copy: job.from, Newer: list.Where(mayReturn).NewerThan(job.from), Replaces: intactOn(job.Node),
		Masked: job.recipe.id != "",
	}
	plan.Restore.Staging.Warning = strings.TrimSpace(job.Staging.Warning + "\n" + t.describeMigrations(ctx, job))
	for _, step := range job.next {
		plan.Next = append(plan.Next, control.PlannedStep{Slots: step.slots, Backup: step.from.Backup, Copy: step.from, Replaces: intactOn(step.node)})
	}
	if plan.Failover = failsOver(view, request, job); plan.Failover {
		plan.Restore.To = job.from.Node
	} else if err := t.checkRestoreBudget(ctx, view, job.Restore); err != nil {
		plan.Waits = offerOutage(view, job.Restore, err).Error()
	}
	return plan
}

// BeginRestore starts restoring a volume and returns the record of the restore. With a file, it returns
// once the restore has read the file or has failed.
func (m *Controller) BeginRestore(ctx context.Context, request control.RestoreRequest, by string) (swarm.Restore, error) {
	begin := m.restoreCopy
	if request.File != nil {
		begin = m.restoreFile
	}
	r, err := begin(ctx, request, by)
	if err != nil {
		return swarm.Restore{}, fmt.Errorf("restore volume %s: %w", m.Store.View().VolumeName(request.Volume).Shown(), err)
	}
	return r, nil
}

func (m *Controller) restoreCopy(ctx context.Context, request control.RestoreRequest, by string) (swarm.Restore, error) {
	list, err := m.candidates(ctx, request)
	if err != nil {
		return swarm.Restore{}, err
	}
	return m.beginPlanned(ctx, by, func(ctx context.Context, t *term) (restoreJob, error) {
		return t.planFrom(ctx, t.Store.View(), request, list)
	})
}

// beginPlanned launches the restore that plan returns on the Lead goroutine.
func (m *Controller) beginPlanned(ctx context.Context, by string, plan func(context.Context, *term) (restoreJob, error)) (swarm.Restore, error) {
	begun := make(chan swarm.Restore, 1)
	err := m.runOnLeader(ctx, func(ctx context.Context, t *term) error {
		job, err := plan(ctx, t)
		if err != nil {
			return err
		}
		if len(job.next) > 0 {
			return errors.New("its replicas are restored one at a time; name a backup and its replicas, or run `gitswarm volume restore`")
		}
		job.By = by
		begun <- job.Restore
		return t.launch(ctx, job)
	})
	if err != nil {
		return swarm.Restore{}, err
	}
	return <-begun, nil
}

// beginDrill starts restoring a backup into a scratch copy. The result is passed to recordDrill.
func (t *term) beginDrill(ctx context.Context, s target, backup swarm.Backup, by string) (swarm.Restore, error) {
	job, err := t.planDrill(ctx, t.Store.View(), s, backup)
	if err != nil {
		return swarm.Restore{}, err
	}
	job.By = by
	return job.Restore, t.launch(ctx, job)
}

// launch records a new restore or drill, and stages it in the background.
func (t *term) launch(ctx context.Context, job restoreJob) error {
	return t.launchWith(ctx, job, t.stage)
}

func (t *term) launchWith(ctx context.Context, job restoreJob, stage func(context.Context, *restoreJob) error) error {
	if err := t.addClients(ctx, &job); err != nil {
		return err
	}
	if err := t.putRestore(ctx, job.Restore); err != nil {
		return err
	}
	staging, cancel := context.WithCancel(ctx)
	node, _ := t.Store.View().Node(job.To)
	job.boot = node.Description.Instance
	t.restores.cancels.Store(job.Key(), cancel)
	t.jobs.Start(ctx, "restore "+job.Key(), func(ctx context.Context) error {
		defer t.restores.cancels.Delete(job.Key())
		defer cancel()
		cause := stage(staging, &job)
		if job.upload != nil { // its sender may still be waiting
			job.upload.Close()
		}
		kind := swarm.RestoreCanceled
		if cause != nil && staging.Err() == nil {
			if job.Staging.UpgradeTo != "" {
				kind = t.upgradeFailure(job, cause)
			} else {
				kind, cause = t.explainFailure(staging, job, cause)
			}
			if staging.Err() == nil {
				controller.Persist(ctx, t.Log.With("volume", job.Volume), func() error { return t.failRestore(ctx, job.Restore, kind, cause) })
			}
		}
		if cause != nil && preparesSeed(job.Restore) {
			defer job.ended(seedFailure{cause, kind})
		} else if job.ended != nil {
			defer job.ended(cause)
		}
		return t.conclude(ctx, job.Restore)
	})
	return nil
}

// environmentError is a failure that says nothing about the backup, such as a full disk.
type environmentError struct{ error }

func (e environmentError) Unwrap() error { return e.error }

// failureKind keeps a drill from blaming the backup for a problem of a node or a backup target.
func (t *term) failureKind(job restoreJob, cause error) swarm.RestoreFailure {
	_, environment := errors.AsType[environmentError](cause)
	_, network := errors.AsType[net.Error](cause)
	timedOut := errors.Is(cause, context.DeadlineExceeded) // a net.Error too
	view := t.Store.View()
	node, _ := view.Node(job.To)
	nodeFailed := node.State != swarm.NodeReady || node.Description.Instance != job.boot || errors.Is(cause, dispatcher.ErrNotConnected)
	if stack, exists := view.Stack(job.Service.Stack()); !exists || stack.Removing {
		environment = true // a removal or rename may stop the task before it cancels the drill
	}
	unreadable := len(copiesOf(view, job.backup.Volume).Named(job.backup.ID, "").Where(copies.Copy.Readable)) == 0
	if job.Staging.Drill && (environment || (network || wire.Lost(cause)) && !timedOut || unreadable || nodeFailed) {
		return swarm.RestoreInterrupted
	}
	if _, masking := errors.AsType[maskError](cause); masking && job.Staging.Drill {
		return seeding.MaskFailed
	}
	if job.verifiedLightly() {
		return automaticFailure(view, job, cause)
	}
	return ""
}

// CancelRestore cancels the restore of a volume. The volume keeps its data.
func (m *Controller) CancelRestore(ctx context.Context, volume swarm.VolumeID, by string) error {
	err := m.runOnLeader(ctx, func(ctx context.Context, t *term) error {
		running, restoring := t.Store.View().Restoring(volume)
		cause := errors.New("canceled by " + cmp.Or(by, "an operator"))
		switch {
		case !restoring:
			return errors.New("no restore is in progress; see `gitswarm events`")
		case running.Phase == swarm.RestoreReturning:
			return nil
		case !running.Staged():
			return errors.New("an older build started the restore; wait for it to finish")
		}
		err := t.failRestore(ctx, running, swarm.RestoreCanceled, cause)
		if errors.Is(err, store.ErrStale) {
			return errors.New("the switch to the restored data has already begun; see `gitswarm status`")
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("cancel the restore of volume %s: %w", m.Store.View().VolumeName(volume).Shown(), err)
	}
	return nil
}

// failRestore gives up a staged restore, which releases the volume, and stops the work on it.
func (t *term) failRestore(ctx context.Context, r swarm.Restore, kind swarm.RestoreFailure, cause error) error {
	if r.Phase == swarm.RestoreSwitching && r.To == r.Node {
		cause = fmt.Errorf("%w; node %s has either the previous or the restored data", cause, hostname(t.Store.View(), r.To))
	} else if !r.Staging.Drill {
		cause = fmt.Errorf("%w; the volume is unchanged", cause)
	}
	r.Phase, r.Problem, r.Staging.Failure = swarm.RestoreReturning, cause.Error(), kind
	for _, node := range t.Store.View().Nodes() { // the errors of agents name them by ID
		r.Problem = strings.ReplaceAll(r.Problem, fmt.Sprintf("node %q", node.ID), "node "+cmp.Or(node.Description.Hostname, string(node.ID)))
	}
	if err := t.putRestore(ctx, r); err != nil {
		return err
	}
	t.stopStaging(r)
	return nil
}

// advanceRestores fails the restores that cannot succeed anymore, and continues all others.
func (t *term) advanceRestores(ctx context.Context) error {
	view := t.Store.View()
	var errs []error
	for _, r := range view.Restores() {
		if t.settled(view, r) {
			continue
		}
		kind, cause := t.obstacle(view, r)
		if cause == nil && t.isAbandonedUpgrade(ctx, view, r) {
			kind, cause = swarm.RestoreCanceled, errors.New("no rollout waits for it anymore")
		}
		if cause != nil {
			if err := t.failRestore(ctx, r, kind, cause); !errors.Is(err, store.ErrStale) {
				errs = append(errs, err)
			}
		}
		t.jobs.Start(ctx, "restore "+r.Key(), func(ctx context.Context) error { return t.conclude(ctx, r) })
	}
	return errors.Join(errs...)
}

// settled reports whether there is nothing to do for a restore now.
func (t *term) settled(view *store.View, r swarm.Restore) bool {
	if !r.Phase.Ended() {
		return false
	}
	_, known := view.Node(r.To)
	return !t.leftStagedCopy(r) || known && !nodeReady(view, r.To)
}

// leftStagedCopy reports whether a finished restore or drill may still have a staged copy.
func (t *term) leftStagedCopy(r swarm.Restore) bool {
	_, cleaned := t.restores.cleaned.Load(r.Key())
	return r.Staging.Drill || r.Staged() && r.Phase == swarm.RestoreFailed && !cleaned
}

// obstacle returns why a staged restore must be given up, or nil.
func (t *term) obstacle(view *store.View, r swarm.Restore) (swarm.RestoreFailure, error) {
	_, staging := t.restores.cancels.Load(r.Key())
	_, nodeKnown := view.Node(r.To)
	stack, stackKnown := view.Stack(r.Service.Stack())
	switch switching := r.Phase == swarm.RestoreSwitching; {
	case !r.Staged() || r.Phase > swarm.RestoreSwitching:
	case switching && r.To == r.Node && nodeKnown: // only the node knows whether it has switched
	case !nodeReady(view, r.To):
		return swarm.RestoreInterrupted, fmt.Errorf("node %s became unreachable", hostname(view, r.To))
	case switching:
	case !staging:
		return swarm.RestoreInterrupted, errors.New("interrupted by a leader change")
	case r.Staging.Undo == "" && (!stackKnown || stack.Removing):
		return swarm.RestoreCanceled, fmt.Errorf("stack %s was removed or renamed", r.Service.Stack())
	case t.abandoned(r):
		return swarm.RestoreCanceled, errClosed
	case r.Staging.Drill && !r.Staging.Open && isRestoring(view, r.Volume):
		return swarm.RestoreCanceled, errors.New("canceled by a restore of the volume")
	case r.Staging.Automatic:
		if work := otherWork(view, stack.Name, r.Volume, r.To, t.Store.Now()); work != "" {
			return swarm.RestoreCanceled, errors.New("it yielded to " + work + ", and will be repeated")
		}
	}
	return "", nil
}

// reload returns the current record of a restore, or the zero value.
func reload(view *store.View, ref swarm.Restore) swarm.Restore {
	for _, r := range view.Restores() {
		if r.Key() == ref.Key() {
			return r
		}
	}
	return swarm.Restore{}
}

func (m *Controller) putRestore(ctx context.Context, next swarm.Restore) error {
	command, staging := store.Command{By: next.By, PutRestore: &next}, next.Staging
	partOfRollout := staging.UpgradeTo != "" || staging.Preview != "" && staging.Seed != ""
	if next.Phase == swarm.RestoreResuming && !staging.Drill && !partOfRollout && m.Store.Speaks(swarm.DefaultsLevel) {
		command = m.Store.Recorded(command)
	}
	if _, err := m.propose(ctx, command); err != nil {
		return fmt.Errorf("record restore of volume %s: %w", next.Volume, err)
	}
	return nil
}

// pruneRestores deletes finished restores once they are older than swarm.SetAsideFor. It also
// deletes the previous volume data that they kept.
func (t *term) pruneRestores(ctx context.Context, view *store.View, now time.Time) error {
	for _, r := range view.Restores() {
		if !r.Phase.Ended() || now.Sub(r.Since) < swarm.SetAsideFor || t.leftStagedCopy(r) {
			continue
		}
		node := r.Node
		if r.Staged() {
			node = r.To // any other node deletes its copy by itself
		}
		if node != "" && !t.deleteOnNode(ctx, view, node, swarm.BackupRequest{Volume: r.Volume, ID: r.ID, Task: swarm.ForgetAside}) {
			continue
		}
		if _, err := t.propose(ctx, store.Command{DropRestore: &r}); err != nil {
			return fmt.Errorf("delete restore %s of volume %s: %w", r.ID, r.Volume, err)
		}
	}
	return nil
}

const restoreStopReason = "volume is being restored"

// checkNoJobs returns an error if a job or one-off command has the volume mounted. Such tasks are
// never stopped and may run indefinitely. Services would stay down for as long as the operation
// waited for them.
func (t *term) checkNoJobs(view *store.View, volume swarm.VolumeID, node swarm.NodeID) error {
	for _, task := range t.users(view, node, []swarm.VolumeID{volume}) {
		if task.Job && !task.ForRestore() && task.Excused == "" && task.Desired <= swarm.DesiredRun {
			return fmt.Errorf("job %s has the volume mounted; wait for it to finish or stop it, then try again", task.ID)
		}
	}
	return nil
}

// hostname returns a node's host name, or its ID if that is unknown.
func hostname(view *store.View, id swarm.NodeID) string {
	node, _ := view.Node(id)
	return cmp.Or(node.Description.Hostname, string(id))
}

func nodeReady(view *store.View, id swarm.NodeID) bool {
	node, known := view.Node(id)
	return known && node.State == swarm.NodeReady
}
