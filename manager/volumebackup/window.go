package volumebackup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/manager/internal/dbdump"
	"github.com/gitswarm/gitswarm/manager/internal/joint"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// This file decides which volumes have continuous backups, and switches them off. See DESIGN.md.

// dropSlotTimeout limits one attempt to drop a replication slot.
const dropSlotTimeout = time.Minute

// windowPolicies has the policies that ask for continuous backups. It is never modified once it is shared.
type windowPolicies map[swarm.VolumeID]target

// reconcileWindows runs one job for each volume: its windowWorker, or else the steps that switch it off.
func (t *term) reconcileWindows(ctx context.Context) {
	if !t.Store.Speaks(continuous.Level) {
		return
	}
	view := t.Store.View()
	targets, err := t.targets(ctx, view)      // reconcile reports the error
	complete := err == nil                    // otherwise, a volume may only seem to have no policy
	if !t.Store.Speaks(swarm.DefaultsLevel) { // an older leader would end the window again
		targets = slices.DeleteFunc(targets, func(s target) bool { return s.optionalLog })
	}
	wanted := wantedWindows(view, targets, complete, t.offsite.continuous.Load())
	t.offsite.continuous.Store(&wanted)
	key := func(volume swarm.VolumeID) string { return "continuous backup of " + string(volume) }
	for volume, s := range wanted {
		if _, ok := windowTarget(view, s); ok {
			t.jobs.Start(ctx, key(volume), (&windowWorker{term: t, volume: volume}).run)
		} else {
			t.upkeep(ctx, key(volume), 0, func(ctx context.Context) error { return t.awaitTarget(ctx, s) })
		}
	}
	for _, w := range view.Windows() {
		if _, ok := wanted[w.Volume]; !ok && complete && (w.Ending == continuous.Open || w.Slot) {
			t.upkeep(ctx, key(w.Volume), 0, func(ctx context.Context) error {
				return t.switchOff(ctx, w.Volume, continuous.Disabled, "")
			})
		}
		if _, due := t.rechecks.LoadAndDelete(w.ID); due {
			t.jobs.Start(ctx, "check "+w.ID, func(ctx context.Context) error { return t.recheckWindow(ctx, w) })
		}
	}
	t.jobs.Start(ctx, "empty recovery windows", t.dropEmptyWindows)
}

// wantedWindows returns the policies that ask for continuous backups. One stays while its stack
// cannot be read, or is on its way out: the database still runs then, and may continue in a renamed stack.
func wantedWindows(view *store.View, targets []target, complete bool, before *windowPolicies) windowPolicies {
	wanted := make(windowPolicies)
	if cluster, _ := view.Cluster(); cluster.Rehearsal || cluster.SupersededBy != "" {
		return wanted
	}
	if before != nil {
		for volume, s := range *before {
			if record, _ := view.Stack(s.service.Stack()); !complete || record.Leaves() || joint.Vacates(record) {
				wanted[volume] = s
			}
		}
	}
	for _, s := range targets {
		if record, _ := view.Stack(s.service.Stack()); s.policy.Continuous == 0 || record.Preview != nil || s.optionalLog && !mayFollowLog(view, s) {
			continue
		}
		other, shared := wanted[s.volume]
		if _, serves := windowReplica(view, other); !shared || !serves || other.service == s.service {
			wanted[s.volume] = s
		}
	}
	return wanted
}

// mayFollowLog reports whether default continuous backups are tried. They need a bucket, and a
// dump as proof that the container has PostgreSQL's clients and that they can log in.
func mayFollowLog(view *store.View, s target) bool {
	_, writable := windowTarget(view, s)
	dumped := slices.ContainsFunc(view.BackupsOf(s.volume), func(b swarm.Backup) bool { return b.Good() && b.Type == swarm.Postgres })
	return writable && dumped
}

// windowPolicy returns the policy that asks for a volume's continuous backups.
func (t *term) windowPolicy(volume swarm.VolumeID) (s target, ok bool) {
	if wanted := t.offsite.continuous.Load(); wanted != nil {
		s, ok = (*wanted)[volume]
	}
	return s, ok
}

// windowTarget returns the backup target of a policy, or false if it has none that is writable.
func windowTarget(view *store.View, s target) (swarm.BackupTarget, bool) {
	return view.BackupTarget(offsiteTarget(view, s.service, s.policy))
}

// windowReplica returns the healthy replica. Unlike a dump, the log does not wait until it has been so for a while.
func windowReplica(view *store.View, s target) (swarm.Task, bool) {
	return healthyTask(view, s, view.Now().Add(24*time.Hour))
}

// openWindow returns the window of a volume that has not ended.
func openWindow(view *store.View, volume swarm.VolumeID) (continuous.Window, bool) {
	for _, w := range view.WindowsOf(volume) {
		if w.Ending == continuous.Open {
			return w, true
		}
	}
	return continuous.Window{}, false
}

// beginWindow records a new window.
func (t *term) beginWindow(ctx context.Context, w continuous.Window) error {
	cluster, _ := t.Store.View().Cluster()
	w.Began, w.Epoch = t.Store.Now(), cluster.Epoch
	w.ID = continuous.NewID(w.Began, newUID()[:6])
	_, err := t.propose(ctx, store.Command{PutWindow: &w})
	return err
}

// endWindow ends a window, unless it has ended already.
func (t *term) endWindow(ctx context.Context, w continuous.Window, ending continuous.Ending, problem string) error {
	return t.backupTargets().UpdateWindow(ctx, w, func(w *continuous.Window) {
		if w.Ending == continuous.Open {
			w.Ending, w.Ended, w.Problem = ending, t.Store.Now(), problem
		}
	})
}

// awaitTarget keeps an empty window, which says that a policy has no target.
func (t *term) awaitTarget(ctx context.Context, s target) error {
	problem := "the cluster has no writable default backup target; add one with `gitswarm backup target add NAME s3://BUCKET/PREFIX`, " +
		"or name one in x-gitswarm.backup.target"
	if name := s.policy.Target; name != "" {
		problem = fmt.Sprintf("backup target %s does not exist or is read-only; see `gitswarm backup target ls`, "+
			"or change x-gitswarm.backup.target", name)
	}
	err := t.switchOff(ctx, s.volume, continuous.Replaced, problem)
	if _, open := openWindow(t.Store.View(), s.volume); !open {
		err = errors.Join(err, t.beginWindow(ctx, continuous.Window{Volume: s.volume, Problem: problem}))
	}
	return err
}

// switchOff ends a volume's window, and has its server stop retaining log. The empty window of awaitTarget
// stays if it has the given text.
func (t *term) switchOff(ctx context.Context, volume swarm.VolumeID, ending continuous.Ending, placeholder string) error {
	if w, open := openWindow(t.Store.View(), volume); open && (w.Target != "" || w.Problem != placeholder) {
		if err := t.endWindow(ctx, w, ending, ""); err != nil {
			return err
		}
	}
	if !hasSlot(t.Store.View(), volume) {
		return nil
	}
	if gone, err := t.dropSlot(ctx, volume); !gone {
		return err
	}
	return t.forgetSlots(ctx, volume)
}

// forgetSlots records that the server has no slot for the windows that have ended.
func (t *term) forgetSlots(ctx context.Context, volume swarm.VolumeID) error {
	var errs []error
	for _, w := range t.Store.View().WindowsOf(volume) {
		errs = append(errs, t.backupTargets().UpdateWindow(ctx, w, func(w *continuous.Window) {
			w.Slot = w.Slot && w.Ending == continuous.Open
		}))
	}
	return errors.Join(errs...)
}

// recordRestoredSlot notes that restored files may have the slot of their source, or at least its limit. A new
// window takes the slot over, and otherwise switchOff drops it.
func (t *term) recordRestoredSlot(ctx context.Context, r swarm.Restore) error {
	view, source := t.Store.View(), cmp.Or(r.Staging.Source, r.Volume)
	backup, err := findBackup(view, source, r.Backup)
	isDump := err == nil && !backup.Files
	if isDump || len(view.WindowsOf(source)) == 0 || hasSlot(view, r.Volume) {
		return nil
	}
	return t.beginWindow(ctx, continuous.Window{Volume: r.Volume, Ending: continuous.Disabled, Ended: t.Store.Now(), Slot: true})
}

// hasSlot reports whether a volume's server may have a replication slot for a window.
func hasSlot(view *store.View, volume swarm.VolumeID) bool {
	return slices.ContainsFunc(view.WindowsOf(volume), func(w continuous.Window) bool { return w.Slot })
}

// dropSlot reports whether a volume's replication slot is gone. The policy that named the database may be gone
// too, so it asks the services that use the volume. While none of them runs, the slot has to wait.
func (t *term) dropSlot(ctx context.Context, volume swarm.VolumeID) (gone bool, err error) {
	view := t.Store.View()
	node := volumeNode(view, volume)
	for _, task := range t.users(view, node, []swarm.VolumeID{volume}) {
		if !isReplica(task) || !task.Status.State.Running() {
			continue
		}
		if err = t.dropSlotIn(ctx, view, task); err == nil {
			return true, nil
		}
	}
	return node == "", err
}

func (t *term) dropSlotIn(ctx context.Context, view *store.View, task swarm.Task) error {
	ctx, cancel := context.WithTimeout(ctx, dropSlotTimeout)
	defer cancel()
	record, _ := view.Stack(task.Service.Stack())
	services, err := t.runningServices(ctx, view, record)
	at := slices.IndexFunc(services, func(s swarm.Service) bool { return s.Name == task.Service.Name() })
	if at < 0 {
		return errors.Join(fmt.Errorf("drop the replication slot: service %s is being removed", task.Service), err)
	}
	env, err := t.databaseEnv(ctx, swarm.Postgres, services[at].Task)
	if err == nil {
		err = t.Nodes.Command(ctx, swarm.ExecRequest{Task: task.ID, Args: dbdump.EndContinuous(), Env: env, Whole: true}, nil, io.Discard)
	}
	if err != nil {
		return fmt.Errorf("drop the replication slot in service %s: %w", task.Service, err)
	}
	return nil
}
