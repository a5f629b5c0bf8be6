package volumebackup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// startTimeout is how long a service may take to become healthy on an empty volume.
const startTimeout = 15 * time.Minute

// isRestoring reports whether a restore of volume is in progress.
func isRestoring(view *store.View, volume swarm.VolumeID) bool {
	return slices.ContainsFunc(view.Restores(), func(r swarm.Restore) bool { return r.Volume == volume && !r.Phase.Ended() && !r.Staging.Drill })
}

// Restores returns all restores, sorted by volume and then oldest first.
func (m *Controller) Restores() []swarm.Restore { return m.Store.View().Restores() }

// Restore starts restoring a volume. If no backup ID is given, it uses the default backup, which is
// normally the newest successful one. If no target node is given, the volume stays on its node. If
// that node is lost, the volume may be placed on any node.
func (m *Controller) Restore(ctx context.Context, volume swarm.VolumeID, backup string, to swarm.NodeID, by string) (restore swarm.Restore, err error) {
	err = m.runOnLeader(ctx, func(ctx context.Context, t *term) (err error) {
		restore, err = t.beginRestore(ctx, volume, backup, to, by)
		return err
	})
	if err != nil {
		return swarm.Restore{}, fmt.Errorf("restore volume %s: %w", volume.Shown(), err)
	}
	return restore, nil
}

func (t *term) beginRestore(ctx context.Context, volume swarm.VolumeID, backup string, to swarm.NodeID, by string) (swarm.Restore, error) {
	view, now := t.Store.View(), t.Store.Now()
	s, err := t.target(ctx, view, volume)
	if err != nil {
		return swarm.Restore{}, err
	}
	if !s.mounted {
		return swarm.Restore{}, fmt.Errorf("service %s does not use a node-local volume, so the current data cannot be set aside; restore the backup manually with a command in the service", s.service)
	}
	from, err := selectBackup(view, volume, backup)
	if err != nil {
		return swarm.Restore{}, err
	}
	if len(s.policy.Restore) == 0 && !from.Files {
		return swarm.Restore{}, fmt.Errorf("service %s has no restore command; add restore: next to command: in its x-gitswarm.backup, with a command that reads the backup from standard input", s.service)
	}
	if err := checkIdle(view, volume); err != nil {
		return swarm.Restore{}, err
	}
	next := swarm.Restore{
		Volume: volume, ID: nextFreeID(view, volume, now), Backup: from.ID, Service: s.service, To: to, By: by, Phase: swarm.RestoreStarting,
	}
	lost, err := placeRestore(view, &next, from)
	if err != nil {
		return swarm.Restore{}, err
	}
	if t.Store.Speaks(swarm.VolumeIdentityLevel) {
		stampRestore(&next, from, recordsOf(view, volume))
	}
	for i := range lost {
		lost[i].Aside = true // keep the data in case the node returns and the restore fails
	}
	if err := t.checkNoJobs(view, volume, next.Node); err != nil {
		return swarm.Restore{}, err
	}
	if len(lost) > 0 {
		if _, err := t.propose(ctx, store.Command{By: by, DropVolumes: lost}); err != nil {
			return swarm.Restore{}, err
		}
	}
	return next, t.putRestore(ctx, next)
}

// checkIdle returns an error if volume is being backed up or restored.
func checkIdle(view *store.View, volume swarm.VolumeID) error {
	for _, r := range view.Restores() {
		if r.Volume == volume && r.Phase == swarm.RestoreReturning && !nodeReady(view, r.Node) {
			return fmt.Errorf("node %[1]s is unreachable and holds the volume's data from before a failed restore; start the node, or run `gitswarm node rm %[1]s` if it is permanently lost", hostname(view, r.Node))
		}
	}
	if _, backingUp := Running(view.BackupsOf(volume)); backingUp || isRestoring(view, volume) {
		return errors.New("a backup or restore of the volume is in progress; see `gitswarm events`")
	}
	return nil
}

// placeRestore decides where a restore takes place. It sets the first phase, the target node, and
// the node that keeps the volume's current data as a fallback. It returns the volume's records on
// unreachable nodes, which the caller must drop.
func placeRestore(view *store.View, next *swarm.Restore, from swarm.Backup) (lost []swarm.KeptVolume, err error) {
	kept, former := placement.VolumesNamed(view, next.Volume)
	switch {
	case len(kept) > 1:
		return nil, fmt.Errorf("%d nodes have a volume with that name; scale its service to one replica first", len(kept))
	case len(kept) == 1 && kept[0].Moving():
		return nil, errors.New("the volume is being moved to another node; run `gitswarm volume ls` to see the progress")
	case len(kept) == 0 && hasLiveTask(view, next.Service):
		return nil, fmt.Errorf("service %s is running, but no node has a volume with that name; see `gitswarm volume ls`", next.Service)
	case len(kept) == 1 && nodeReady(view, kept[0].Node):
		if node, _ := view.Node(kept[0].Node); node.Description.Level < level {
			return nil, fmt.Errorf("node %s runs an older build that does not support restores; run `gitswarm upgrade`", hostname(view, node.ID))
		}
		next.Phase, next.Node = swarm.RestoreStopping, kept[0].Node
		next.To = cmp.Or(next.To, next.Node)
	case from.Files:
		lost, next.Phase, next.To = kept, swarm.RestoreCopying, cmp.Or(next.To, from.Node)
	default:
		lost = kept
	}
	if next.To != "" && slices.ContainsFunc(former, func(v swarm.KeptVolume) bool { return v.Node == next.To }) {
		return nil, fmt.Errorf("node %s still has an old copy of the volume; to delete it, run `gitswarm volume rm %s --node %[1]s`", hostname(view, next.To), next.Volume.Shown())
	}
	return lost, nil
}

// hasLiveTask reports whether service has a live task on a ready node.
func hasLiveTask(view *store.View, service swarm.ServiceID) bool {
	return slices.ContainsFunc(view.Tasks(service.Stack()), func(t swarm.Task) bool {
		return t.Service == service && t.Status.State.Live() && nodeReady(view, t.Node)
	})
}

// removalPending reports whether the volume's original node has yet to delete its dropped copy.
func removalPending(view *store.View, r swarm.Restore) bool {
	return slices.ContainsFunc(view.DroppedVolumes(), func(v swarm.KeptVolume) bool { return v.ID == r.Volume && v.Node == r.Node })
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

var errNoBackup = errors.New("no readable backup found; see `gitswarm volume backups`")

// selectBackup returns the backup with the given ID, or the default backup if id is empty.
func selectBackup(view *store.View, volume swarm.VolumeID, id string) (swarm.Backup, error) {
	if id == "" {
		return defaultBackup(view.BackupsOf(volume), recordsOf(view, volume), func(b swarm.Backup) bool { return nodeReady(view, b.Node) }, view.Now())
	}
	for _, b := range slices.Backward(view.BackupsOf(volume)) {
		switch {
		case b.ID != id:
			continue
		case !b.Good():
			return b, fmt.Errorf("backup %s is incomplete", id)
		case !nodeReady(view, b.Node):
			return b, fmt.Errorf("backup %s is on node %s, which is unreachable", id, b.Node)
		}
		return b, nil
	}
	return swarm.Backup{}, errNoBackup
}

func (m *Controller) putRestore(ctx context.Context, next swarm.Restore) error {
	if _, err := m.propose(ctx, store.Command{By: next.By, PutRestore: &next}); err != nil {
		return fmt.Errorf("record restore of volume %s: %w", next.Volume, err)
	}
	return nil
}

// advanceRestores runs one step of every unfinished restore.
func (t *term) advanceRestores(ctx context.Context) error {
	view := t.Store.View()
	var errs []error
	for _, r := range view.Restores() {
		if !r.Phase.Ended() {
			errs = append(errs, t.step(ctx, view, r))
		}
	}
	return errors.Join(errs...)
}

// step performs the work of a restore's current phase.
func (t *term) step(ctx context.Context, view *store.View, r swarm.Restore) error {
	switch r.Phase {
	case swarm.RestoreStopping:
		if !nodeReady(view, r.Node) {
			return t.abort(ctx, r, fmt.Errorf("node %s is unreachable", hostname(view, r.Node)))
		}
		if free, err := t.stopUsers(ctx, view, r.Volume, r.Node, restoreStopReason); !free || err != nil {
			return err
		}
		if err := t.Nodes.ServeBackup(ctx, r.Node, swarm.BackupRequest{Volume: r.Volume, ID: r.ID, Task: swarm.SetAside}); err != nil {
			return t.abort(ctx, r, err) // the node may have set the data aside despite the error
		}
		if from, err := selectBackup(view, r.Volume, r.Backup); err != nil {
			return t.abort(ctx, r, err)
		} else if from.Files {
			return t.setPhase(ctx, r, swarm.RestoreCopying, nil)
		}
		return t.setPhase(ctx, r, swarm.RestoreStarting, nil)

	case swarm.RestoreCopying:
		if !t.filling[restoreKey(r)] {
			t.filling[restoreKey(r)] = true
			t.running.Go(func() { t.finishRestore(ctx, r, swarm.RestoreStarting, t.copyFiles(ctx, r)) })
		}
		return nil

	case swarm.RestoreStarting:
		now := t.Store.Now()
		task, healthy := healthyTask(view, r.Service, now)
		if !healthy && now.Sub(r.Since) > startTimeout {
			return t.abort(ctx, r, fmt.Errorf("service %s did not become healthy within %s", r.Service, startTimeout))
		}
		if !healthy {
			return nil
		}
		if from, err := selectBackup(view, r.Volume, r.Backup); err != nil {
			return t.abort(ctx, r, err)
		} else if from.Files {
			return t.setPhase(ctx, r, swarm.RestoreDone, nil)
		}
		if err := t.setPhase(ctx, r, swarm.RestoreFilling, nil); err != nil {
			return err
		}
		r.Phase, t.filling[restoreKey(r)] = swarm.RestoreFilling, true
		t.running.Go(func() { t.finishRestore(ctx, r, swarm.RestoreDone, t.runRestoreCommand(ctx, r, task)) })
		return nil

	case swarm.RestoreFilling:
		if t.filling[restoreKey(r)] {
			return nil
		}
		return t.abort(ctx, r, errors.New("interrupted by a leader change; run the restore again"))

	case swarm.RestoreReturning:
		return t.rollBack(ctx, view, r)
	}
	panic(fmt.Sprintf("volumebackup: a restore in phase %d has no next step", r.Phase))
}

// rollBack ends a failed restore by putting the volume's previous data back, unless the node that
// holds it has left the cluster.
func (t *term) rollBack(ctx context.Context, view *store.View, r swarm.Restore) error {
	if _, known := view.Node(r.Node); !known {
		cause := fmt.Errorf("%s; node %s, which held the volume's previous data, has left the cluster", r.Problem, r.Node)
		r.Node = ""
		return t.setPhase(ctx, r, swarm.RestoreFailed, cause)
	}
	if r.To == r.Node || nodeReady(view, r.To) { // otherwise the copy on the unreachable target is never used again
		if free, err := t.stopUsers(ctx, view, r.Volume, r.To, restoreStopReason); !free || err != nil {
			return err
		}
	}
	if !nodeReady(view, r.Node) || removalPending(view, r) {
		return nil // wait for the node, which holds the previous data
	}
	if err := t.Nodes.ServeBackup(ctx, r.Node, swarm.BackupRequest{Volume: r.Volume, ID: r.ID, Task: swarm.PutBack}); err != nil {
		return err
	}
	return t.setPhase(ctx, r, swarm.RestoreFailed, fmt.Errorf("%s; the volume's previous data was put back", r.Problem))
}

// setPhase records the next phase of a restore.
func (m *Controller) setPhase(ctx context.Context, r swarm.Restore, phase swarm.RestorePhase, cause error) error {
	r.Phase = phase
	if cause != nil {
		r.Problem = cause.Error()
	}
	return m.putRestore(ctx, r)
}

// abort fails a restore, starting a rollback if the volume's previous data still exists.
func (m *Controller) abort(ctx context.Context, r swarm.Restore, cause error) error {
	if r.Node == "" {
		return m.setPhase(ctx, r, swarm.RestoreFailed, fmt.Errorf("%w; the volume's original node was lost, so it keeps the partially restored data", cause))
	}
	return m.setPhase(ctx, r, swarm.RestoreReturning, cause)
}

func restoreKey(r swarm.Restore) string { return string(r.Volume) + " " + r.ID }

const restoreStopReason = "volume is being restored"

// stopUsers drains the tasks that mount volume on node, and reports whether none are left.
func (t *term) stopUsers(ctx context.Context, view *store.View, volume swarm.VolumeID, node swarm.NodeID, reason string) (free bool, err error) {
	users := t.users(view, node, []swarm.VolumeID{volume})
	decisions := make(map[swarm.StackName]*swarm.Decision)
	for _, task := range users {
		name := task.Service.Stack()
		record, found := view.Stack(name)
		if !found || task.Job || task.Excused != "" || task.Desired > swarm.DesiredRun {
			continue // exits on its own or is already stopping
		}
		if decisions[name] == nil {
			decisions[name] = &swarm.Decision{Stack: name, Version: record.Version}
		}
		decisions[name].Desire = append(decisions[name].Desire, swarm.Desire{Task: task.ID, Desired: swarm.DesiredDrain, Excused: reason})
	}
	var errs []error
	for _, decision := range decisions {
		_, err := t.propose(ctx, store.Command{Decide: &store.Decide{Decision: *decision}})
		errs = append(errs, err)
	}
	return len(users) == 0, errors.Join(errs...)
}

// finishRestore records the phase that follows a long-running step, or aborts the restore if the
// step failed.
func (t *term) finishRestore(ctx context.Context, r swarm.Restore, next swarm.RestorePhase, cause error) {
	t.retryUntilRecorded(ctx, r.Volume, func() error {
		if cause != nil {
			return t.abort(ctx, r, cause)
		}
		return t.setPhase(ctx, r, next, nil)
	})
}

// runRestoreCommand pipes the backup to the service's restore command.
func (t *term) runRestoreCommand(ctx context.Context, r swarm.Restore, task swarm.Task) error {
	s, err := t.target(ctx, t.Store.View(), r.Volume)
	if err != nil {
		return err
	}
	return t.streamBackup(ctx, r, func(ctx context.Context, _ swarm.Backup, input io.ReadCloser) error {
		return t.Nodes.Command(ctx, swarm.ExecRequest{Task: task.ID, Args: s.policy.Restore}, input, io.Discard)
	})
}

// copyFiles creates the volume from a file backup.
func (t *term) copyFiles(ctx context.Context, r swarm.Restore) error {
	return t.streamBackup(ctx, r, func(ctx context.Context, backup swarm.Backup, input io.ReadCloser) error {
		return t.Nodes.UnpackVolume(ctx, r.To, r.Volume, input, backup.Tree)
	})
}

// streamBackup calls use with a reader for the restore's backup.
func (t *term) streamBackup(ctx context.Context, r swarm.Restore, use func(context.Context, swarm.Backup, io.ReadCloser) error) error {
	backup, err := selectBackup(t.Store.View(), r.Volume, r.Backup)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, backupTimeout, fmt.Errorf("timed out after %s", backupTimeout))
	defer cancel()
	input, content := io.Pipe()
	defer input.Close()
	go func() { content.CloseWithError(t.Nodes.ReadBackup(ctx, backup, content)) }() // exits when input is closed
	return use(ctx, backup, input)
}

// pruneRestores deletes finished restores once they are older than swarm.SetAsideFor. It also
// deletes the previous volume data that they kept.
func (t *term) pruneRestores(ctx context.Context, view *store.View, now time.Time) error {
	for _, r := range view.Restores() {
		if !r.Phase.Ended() || now.Sub(r.Since) < swarm.SetAsideFor {
			continue
		}
		if r.Node != "" && !t.deleteOnNode(ctx, view, r.Node, swarm.BackupRequest{Volume: r.Volume, ID: r.ID, Task: swarm.ForgetAside}) {
			continue
		}
		if _, err := t.propose(ctx, store.Command{DropRestore: &r}); err != nil {
			return fmt.Errorf("delete restore %s of volume %s: %w", r.ID, r.Volume, err)
		}
	}
	return nil
}

// checkNoJobs returns an error if a job or one-off command has the volume mounted. Such tasks are
// never stopped and may run indefinitely. Services would stay down for as long as the operation
// waited for them.
func (t *term) checkNoJobs(view *store.View, volume swarm.VolumeID, node swarm.NodeID) error {
	for _, task := range t.users(view, node, []swarm.VolumeID{volume}) {
		if task.Job && task.Excused == "" && task.Desired <= swarm.DesiredRun {
			return fmt.Errorf("job %s has the volume mounted; wait for it to finish or stop it, then try again", task.ID)
		}
	}
	return nil
}

// restoreWorkers tracks the restores that this leader is working on.
type restoreWorkers struct {
	cancels sync.Map // context.CancelCauseFunc of each restore that has not reached its switch, by Key
	cleaned sync.Map // keys of the failed restores whose staged copy is known to be deleted
	filling sync.Map // keys of the in-place restores whose copy or command this leader started
}
