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
	"github.com/gitswarm/gitswarm/internal/volumeslots"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// An undo is a restore whose staged copy exists already: it is data that a node has set aside. The
// copy is not touched before the switch, so an undo that fails can be repeated.

// removalTimeout is how long an undo waits for a node to set aside a volume that was just deleted.
const removalTimeout = 30 * time.Second

// asideCopy is data that a node has set aside.
type asideCopy struct {
	swarm.AsideCopy
	node swarm.NodeID
}

// BeginUndo starts bringing back data that was set aside, and returns the record of that restore.
func (m *Controller) BeginUndo(ctx context.Context, request control.AsideRequest, by string) (swarm.Restore, error) {
	begun := make(chan swarm.Restore, 1)
	copies, err := m.findAside(ctx, request)
	if err == nil {
		err = m.runOnLeader(ctx, func(ctx context.Context, t *term) error {
			job, err := t.planUndo(ctx, t.Store.View(), request.Volume, copies)
			if err != nil {
				return err
			}
			job.By = by
			begun <- job.Restore
			return t.launch(ctx, job)
		})
	}
	if err != nil {
		return swarm.Restore{}, fmt.Errorf("undo volume %s: %w", m.Store.View().VolumeName(request.Volume).Shown(), err)
	}
	return <-begun, nil
}

// PurgeAside deletes data that was set aside, and returns the number of copies.
func (m *Controller) PurgeAside(ctx context.Context, request control.AsideRequest) (purged int, err error) {
	copies, err := m.findAside(ctx, request)
	view := m.Store.View()
	if err == nil {
		err = checkIdle(view, request.Volume)
	}
	for _, c := range copies {
		if err != nil {
			break
		}
		if !nodeReady(view, c.node) {
			err = errAsideUnreachable(view, c.node)
		} else if err = m.Nodes.ServeBackup(ctx, c.node, swarm.BackupRequest{Volume: c.Volume, ID: c.ID, Task: swarm.ForgetAside}); err == nil {
			purged++
		}
	}
	if err != nil {
		return purged, fmt.Errorf("purge volume %s: %w", view.VolumeName(request.Volume).Shown(), err)
	}
	return purged, nil
}

func errAsideUnreachable(view *store.View, node swarm.NodeID) error {
	return fmt.Errorf("node %s, which has the data, is unreachable; run the command again when it is back", hostname(view, node))
}

// findAside returns the copies that a request selects, the one that was most recently in use first.
// It asks the nodes, because their reports may not include a deletion from a moment ago.
func (m *Controller) findAside(ctx context.Context, request control.AsideRequest) (found []asideCopy, err error) {
	selected := func(node swarm.NodeID) bool { return request.Node == "" || request.Node == node }
	err = retryFor(ctx, removalTimeout, func() error {
		view := m.Store.View()
		for _, v := range view.CopiesOf(request.Volume) {
			switch {
			case v.Dropped.IsZero() || !v.Aside || !selected(v.Node):
			case nodeReady(view, v.Node):
				return fmt.Errorf("node %s is still deleting the volume; try again in a moment", hostname(view, v.Node))
			case request.ID == "":
				return finalError{errAsideUnreachable(view, v.Node)}
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	nodes := slices.DeleteFunc(m.Store.View().Nodes(), func(n swarm.Node) bool { return !selected(n.ID) })
	lists := make([][]swarm.AsideCopy, len(nodes))
	var listing sync.WaitGroup
	for i, node := range nodes {
		listing.Go(func() { lists[i] = m.listAside(ctx, node, request.Volume) })
	}
	listing.Wait()
	for i, list := range lists {
		for _, c := range list {
			if c.Volume == request.Volume && (request.ID == "" || request.ID == c.ID) {
				found = append(found, asideCopy{c, nodes[i].ID})
			}
		}
	}
	// An empty copy never hides data. A standby copy is set aside later than its volume, but has older data.
	slices.SortStableFunc(found, func(a, b asideCopy) int {
		return cmp.Or(compareBool(a.Reason == swarm.AsideEmpty, b.Reason == swarm.AsideEmpty),
			compareBool(a.Reason == swarm.AsideStandby, b.Reason == swarm.AsideStandby), b.Since.Compare(a.Since))
	})
	return found, nil
}

// listAside falls back to the last report of a node that does not respond.
func (m *Controller) listAside(ctx context.Context, node swarm.Node, volume swarm.VolumeID) []swarm.AsideCopy {
	if lister := m.extensions().aside; lister != nil && node.State == swarm.NodeReady && node.Description.Level >= swarm.OwnershipLevel {
		ctx, cancel := context.WithTimeout(ctx, manifestTimeout)
		defer cancel()
		if copies, err := lister.AsideCopies(ctx, node.ID, volume); err == nil {
			return copies
		}
	}
	return cmp.Or(node.Description.Volumes, &swarm.VolumeReport{}).Aside
}

// planUndo returns the restore that brings back the first of the copies.
func (t *term) planUndo(ctx context.Context, view *store.View, volume swarm.VolumeID, copies []asideCopy) (job restoreJob, err error) {
	switch {
	case !t.Store.Speaks(swarm.OwnershipLevel):
		return job, errors.New("some managers run an older build; run `gitswarm cluster upgrade`")
	case len(copies) == 0:
		return job, errors.New("no such data is set aside: it has expired or was purged, or its node runs an older build; " +
			"see `gitswarm volume ls` and `gitswarm backup ls`")
	case !nodeReady(view, copies[0].node):
		return job, errAsideUnreachable(view, copies[0].node)
	}
	if err := checkIdle(view, volume); err != nil {
		return job, err
	}
	from, now := copies[0], t.Store.Now()
	replaced := ownership.Successor(from.AsideCopy, from.node, view.CopiesOf(volume))
	if err := view.HoldOn(replaced).Err(view.VolumeName(volume).Shown(), func(id swarm.NodeID) string { return hostname(view, id) }); err != nil {
		return job, err
	}
	job.Restore = swarm.Restore{
		Volume: volume, ID: nextFreeID(view, volume, now), Node: cmp.Or(replaced.Node, from.node), To: from.node,
		Phase: swarm.RestorePreparing, Since: now, Staging: swarm.Staging{Began: now, Undo: from.ID},
	}
	if from.Reason == swarm.AsideEmpty {
		job.Staging.Warning = "the volume was empty when it was set aside; if it had data before this undo, another undo brings that back"
	}
	if other := recordOn(view, volume, from.node); other.Current() && other.Slots != "" && other.Node != replaced.Node {
		return job, fmt.Errorf("node %s now has the copy of %s; move that away first: gitswarm volume move %s NODE --from %[1]s",
			hostname(view, from.node), volumeslots.Describe(other.Slots), view.VolumeName(volume).Shown())
	}
	if t.Store.Speaks(swarm.ReplicaLevel) {
		job.Slots = cmp.Or(replaced.Slots, from.Slots)
	}
	owner := view.VolumeOwner(volume)
	services, err := t.mountingServices(ctx, view, owner, volume)
	if err != nil {
		return job, err
	}
	if len(services) > 0 {
		job.Service, job.service = swarm.NewServiceID(owner, services[0].Name), services[0]
	}
	if t.tasks() != nil && job.Service != "" && job.Node != job.To { // the service has to move
		if err := t.place(ctx, view, &job); err != nil {
			return job, err
		}
	}
	stampStaged(view, &job.Restore, swarm.Backup{Stamp: from.Stamp})
	job.After.Replaces = ""
	if replaced.Stamp.UID != job.After.UID {
		job.After.Replaces = replaced.Stamp.UID
	}
	return job, t.checkNoJobs(view, volume, job.Node)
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
