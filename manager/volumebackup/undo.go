package volumebackup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/volumeslots"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// An undo is a restore whose staged copy exists already: it is data that a node has set aside, or files
// that a move left or that were found. The copy is not touched before the switch, so an undo that fails
// can be repeated.

// removalTimeout is how long a request waits for a node to set aside a volume that was just deleted.
const removalTimeout = 30 * time.Second

// BeginUndo starts bringing back data that was set aside, and returns the record of that restore.
func (m *Controller) BeginUndo(ctx context.Context, request control.AsideRequest, by string) (swarm.Restore, error) {
	list := m.listCopies(ctx, request.Volume)
	r, err := m.beginPlanned(ctx, by, func(ctx context.Context, t *term) (restoreJob, error) {
		from, found := selectAside(list, request).ForUndo()
		if left, has := leftInPlace(t.Store.View(), request); has && (!found || isLater(t.Store.View(), left, from)) {
			job, err := t.planUndo(ctx, t.Store.View(), left)
			job.Staging.SkipPreStart = request.SkipPreStart
			return job, err
		}
		if !found {
			return restoreJob{}, errors.New("no such data is set aside: it has expired or was purged, or its node runs an older build; " +
				"see `gitswarm volume ls` and `gitswarm backup ls`")
		}
		view := t.Store.View()
		l, err := t.layoutOf(ctx, view, request.Volume)
		if err != nil {
			return restoreJob{}, err
		}
		job, err := t.planUndo(ctx, view, from)
		// The data is copied if it has to go to the service's node, next to the directories of other replicas,
		// or may need the current password.
		needsCopy := errors.Is(err, ErrNoNode) || l.sharedBeyond(from) || err == nil && t.loginMayDiffer(ctx, view, job)
		if needsCopy && t.Store.Speaks(swarm.ChangeLevel) {
			job, err = t.planFrom(ctx, view, control.RestoreRequest{Volume: request.Volume, Copy: from.ID, CopyNode: from.Node}, list)
		}
		job.Staging.SkipPreStart = request.SkipPreStart
		return job, err
	})
	if err != nil {
		return swarm.Restore{}, fmt.Errorf("undo volume %s: %w", m.Store.View().VolumeName(request.Volume).Shown(), err)
	}
	return r, nil
}

// PurgeAside deletes data that was set aside, including seeds, and returns the number of copies.
func (m *Controller) PurgeAside(ctx context.Context, request control.AsideRequest) (purged int, err error) {
	selected := selectAside(m.listCopies(ctx, request.Volume), request)
	view := m.Store.View()
	err = checkIdle(view, request.Volume)
	for _, c := range selected.Named(copies.Pending, "") {
		err = cmp.Or(err, checkReachable(view, c))
	}
	for _, c := range selected {
		if err = cmp.Or(err, checkReachable(view, c)); err != nil {
			break
		}
		if err = m.Nodes.ServeBackup(ctx, c.Node, swarm.BackupRequest{Volume: c.Volume, ID: c.ID, Task: swarm.ForgetAside}); err == nil {
			purged++
		}
	}
	if err != nil {
		return purged, fmt.Errorf("purge volume %s: %w", view.VolumeName(request.Volume).Shown(), err)
	}
	return purged, nil
}

func selectAside(list copies.List, request control.AsideRequest) copies.List {
	return list.OfKind(copies.Aside, copies.Seed).Where(func(c copies.Copy) bool {
		return (request.Node == "" || request.Node == c.Node) && (request.ID == "" || request.ID == c.ID)
	})
}

// checkReachable returns an error if a copy on a node cannot be read now.
func checkReachable(view *store.View, c copies.Copy) error {
	switch {
	case !nodeReady(view, c.Node):
		return fmt.Errorf("node %s, which has the data, is unreachable; run the command again when it is back", hostname(view, c.Node))
	case c.ID == copies.Pending:
		return fmt.Errorf("node %s is still deleting the volume; try again in a moment", hostname(view, c.Node))
	}
	return nil
}

// listCopies is copiesOf with what the nodes have set aside by now. Their reports lack empty copies, and
// may lack a deletion from a moment ago.
func (m *Controller) listCopies(ctx context.Context, volume swarm.VolumeID) copies.List {
	_ = retryFor(ctx, removalTimeout, func() error { // after that, the copy is listed as pending
		view := m.Store.View()
		deleting := func(v swarm.KeptVolume) bool { return !v.Dropped.IsZero() && v.Aside && nodeReady(view, v.Node) }
		if slices.ContainsFunc(view.CopiesOf(volume), deleting) {
			return errors.New("a node is deleting the volume")
		}
		return nil
	})
	state := m.Store.View().DataState(volume)
	var listing sync.WaitGroup
	for i := range state.Nodes {
		listing.Go(func() { m.updateAside(ctx, &state.Nodes[i], volume) })
	}
	listing.Wait()
	return copies.Of(volume, state)
}

// updateAside keeps the last report of a node that does not respond.
func (m *Controller) updateAside(ctx context.Context, node *swarm.Node, volume swarm.VolumeID) {
	lister := m.extensions().aside
	if lister == nil || node.State != swarm.NodeReady || node.Description.Level < swarm.OwnershipLevel {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, manifestTimeout)
	defer cancel()
	if aside, err := lister.AsideCopies(ctx, node.ID, volume); err == nil {
		report := *cmp.Or(node.Description.Volumes, &swarm.VolumeReport{Partial: true})
		report.Aside, node.Description.Volumes = aside, &report
	}
}

// planUndo returns the restore that makes a copy the volume where it is.
func (t *term) planUndo(ctx context.Context, view *store.View, from copies.Copy) (job restoreJob, err error) {
	volume := from.Volume
	if !t.Store.Speaks(swarm.OwnershipLevel) {
		return job, errOlderManagers
	}
	if err := cmp.Or(checkReachable(view, from), checkIdle(view, volume)); err != nil {
		return job, err
	}
	owner := view.VolumeOwner(volume)
	services, err := t.mountingServices(ctx, view, owner, volume)
	if err != nil {
		return job, err
	}
	replaced, now := successorOf(view, from, services), t.Store.Now()
	if err := view.HoldOn(replaced).Err(view.VolumeName(volume).Shown(), func(id swarm.NodeID) string { return hostname(view, id) }); err != nil {
		return job, err
	}
	job.from, job.Restore = from, swarm.Restore{
		Volume: volume, ID: nextFreeID(view, volume, now), Node: cmp.Or(replaced.Node, from.Node), To: from.Node,
		Phase: swarm.RestorePreparing, Since: now, Staging: swarm.Staging{Began: now, Undo: from.ID},
	}
	if from.Kind != copies.Aside || t.Store.Speaks(swarm.ChangeLevel) {
		job.Staging.Copy = from.ID
	}
	if from.Defect == copies.Empty {
		job.Staging.Warning = "the volume was empty when it was set aside; if it had data before this undo, another undo brings that back"
	}
	if other := recordOn(view, volume, from.Node); other.Current() && other.Slots != "" && other.Node != replaced.Node {
		return job, fmt.Errorf("node %s now has the copy of %s; move that away first: gitswarm volume move %s NODE --from %[1]s",
			hostname(view, from.Node), volumeslots.Describe(other.Slots), view.VolumeName(volume).Shown())
	}
	if t.Store.Speaks(swarm.ReplicaLevel) {
		job.Slots = cmp.Or(replaced.Slots, from.Slots)
	}
	if len(services) > 0 {
		job.Service, job.service = swarm.NewServiceID(owner, services[0].Name), services[0]
	}
	if err := t.checkUndoNode(ctx, view, job, replaced); err != nil {
		return job, err
	}
	stampStaged(view, &job.Restore, swarm.Backup{Stamp: from.Stamp})
	job.After.Replaces = ""
	if replaced.Stamp.UID != job.After.UID {
		job.After.Replaces = replaced.Stamp.UID
	}
	return job, cmp.Or(t.checkNoJobs(view, volume, job.Node), t.checkRestoreCanBegin(ctx, view, job.Restore))
}

// checkUndoNode returns an error if the job's service would have to start on a node that does not suit it.
// Deleted data comes back there anyway unless it can go to a better node.
func (t *term) checkUndoNode(ctx context.Context, view *store.View, job restoreJob, replaced swarm.KeptVolume) error {
	if t.tasks() == nil || job.Service == "" || replaced.Node == job.To {
		return nil
	}
	err := t.place(ctx, view, &job)
	if err == nil || replaced.Node != "" {
		return err
	}
	if job.To = ""; job.service.Mode.PerNode() || !t.Store.Speaks(swarm.ChangeLevel) || t.place(ctx, view, &job) != nil {
		return nil
	}
	return err
}

// successorOf returns the record of the data that a copy would replace, or the zero value.
func successorOf(view *store.View, from copies.Copy, services []swarm.Service) swarm.KeptVolume {
	aside := swarm.AsideCopy{Stamp: from.Stamp, Slots: from.Slots, Since: from.Aside.Since}
	if from.Kind != copies.Aside && slices.ContainsFunc(services, func(s swarm.Service) bool { return s.Mode.PerNode() }) {
		aside.Since = view.Now() // the data of other nodes is their own
	}
	return ownership.Successor(aside, from.Node, view.CopiesOf(from.Volume))
}

// inVolumePath reports whether a restore takes files that are already where the node keeps the volume.
func inVolumePath(r swarm.Restore) bool {
	return r.Staging.Undo == string(copies.Moved) || r.Staging.Undo == string(copies.Found)
}

// stageUndo stops the services that use the volume, and begins the switch.
func (t *term) stageUndo(ctx context.Context, job *restoreJob) error {
	if err := t.awaitIdle(ctx, job.Restore); err != nil {
		return err
	}
	if err := t.enter(ctx, job, swarm.RestoreHolding); err != nil {
		return err
	}
	if err := t.stopVolume(ctx, job); err != nil {
		return err
	}
	return t.enter(ctx, job, swarm.RestoreSwitching)
}
