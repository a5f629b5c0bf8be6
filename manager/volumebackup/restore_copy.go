package volumebackup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// This file finds the copy that a request means, and decides how a copy on a node comes back. See RESTORE.md.

var errOlderManagers = errors.New("some managers run an older build; run `gitswarm cluster upgrade`")

// candidates returns the up-to-date list of the copies that a request chooses from.
func (m *Controller) candidates(ctx context.Context, request control.RestoreRequest) (copies.List, error) {
	source := cmp.Or(request.From, request.Volume)
	id := cmp.Or(request.Backup, request.Copy)
	if err := m.refreshCopies(ctx, source); err != nil && (id == "" || copies.IsWindow(id)) {
		return nil, err
	}
	if id == "" || copies.IsWindow(id) {
		if err := m.awaitUpload(ctx, source, request.Point); err != nil {
			return nil, err
		}
	}
	if request.Backup == "" && (request.AnyCopy || request.Copy != "") {
		return m.listCopies(ctx, source), nil
	}
	return copiesOf(m.Store.View(), source), nil
}

// chooser applies a request to the list of its source's copies.
type chooser struct {
	view    *store.View
	request control.RestoreRequest
	list    copies.List
}

func (c chooser) source() swarm.VolumeID { return cmp.Or(c.request.From, c.request.Volume) }

func (c chooser) named() bool { return c.request.Backup != "" || c.request.Copy != "" }

// isNone reports whether an error means that a volume has nothing to restore.
func isNone(err error) bool {
	return errors.Is(err, copies.ErrNoBackup) || errors.Is(err, copies.ErrNoCopy)
}

// copyFor returns the copy that the request names, or else the default for the slots.
func (c chooser) copyFor(slots swarm.SlotSet) (from copies.Copy, err error) {
	if !c.request.Point.Time.IsZero() || copies.IsWindow(cmp.Or(c.request.Backup, c.request.Copy)) {
		return c.copyAtPoint(slots)
	}
	if c.request.Backup != "" {
		return findBackupCopy(c.view, c.list, c.source(), c.request.Backup)
	}
	if c.request.Copy != "" {
		return c.find(c.request.Copy)
	}
	// Data from before replicas had copies of their own is the first one's.
	list := c.list.OfSlots(slots).Where(func(c copies.Copy) bool { return c.Slots != "" || slots == "" || slots.Has(1) })
	if !c.request.AnyCopy {
		return list.ForBackup(c.view.Now())
	}
	from, err = list.ForRestore(c.view.Now())
	others := list.OfKind(copies.Found, copies.Standby, copies.Moved, copies.Aside).Where(func(c copies.Copy) bool {
		return c.Reachable && c.Defect != copies.Empty
	})
	if other, exists := others.Newest(); exists && isNone(err) {
		err = fmt.Errorf("%w; to restore %s on %s, pass its ID: %s", err, other.Describe(), hostname(c.view, other.Node), other.ID)
	}
	return from, err
}

// find returns the copy with an ID, unless it cannot be restored now.
func (c chooser) find(id string) (copies.Copy, error) {
	named := c.list.Named(id, c.request.CopyNode).Where(func(c copies.Copy) bool { return c.Kind != copies.Backup })
	// Data that a restore set aside can have the ID of a backup from another cluster. Only its node selects it then.
	if _, err := findBackup(c.view, c.source(), id); err == nil && (len(named) == 0 || c.request.CopyNode == "") {
		return findBackupCopy(c.view, c.list, c.source(), id)
	}
	for _, narrower := range []func(copies.List) copies.List{
		func(l copies.List) copies.List { return l.Named(id, c.request.Node) },
		func(l copies.List) copies.List { return l.OfSlots(c.request.Slots) },
		withoutSpareStandby,
	} {
		if left := narrower(named); len(left) > 0 {
			named = left
		}
	}
	name := c.view.VolumeName(c.source()).Shown()
	switch {
	case len(named) == 0:
		return copies.Copy{}, fmt.Errorf("no backup or other copy has the ID %q; `gitswarm volume inspect %s` lists them", id, name)
	case named[0].Kind == copies.Live:
		return copies.Copy{}, fmt.Errorf("the live data cannot be restored; `gitswarm volume inspect %s` lists the other copies", name)
	case len(named) > 1:
		var nodes []string
		for _, other := range named {
			nodes = append(nodes, hostname(c.view, other.Node))
		}
		return copies.Copy{}, fmt.Errorf("nodes %s each have a copy with the ID %s; choose one with --node", strings.Join(nodes, " and "), id)
	case id == copies.File:
		return named[0], nil
	}
	return named[0], checkReachable(c.view, named[0])
}

// withoutSpareStandby leaves out the copy on a former standby node, unless it is the only standby copy that can be read.
func withoutSpareStandby(l copies.List) copies.List {
	current := slices.ContainsFunc(l, func(c copies.Copy) bool { return c.FailsOver() && c.Reachable })
	return l.Where(func(c copies.Copy) bool { return c.Kind != copies.Standby || c.FailsOver() || c.Reachable && !current })
}

// backupNamed returns the backup with an ID, unless it cannot be read now.
func backupNamed(view *store.View, volume swarm.VolumeID, id string) (swarm.Backup, error) {
	c, err := findBackupCopy(view, copiesOf(view, volume), volume, id)
	return c.Backup, err
}

func findBackupCopy(view *store.View, list copies.List, volume swarm.VolumeID, id string) (none copies.Copy, err error) {
	c, listed := list.OfKind(copies.Backup).Named(id, "").Newest()
	_, unknown := findBackup(view, volume, id)
	switch b := c.Backup; {
	case unknown != nil:
		return none, copies.ErrNoBackup
	case !listed:
		return none, fmt.Errorf("backup %s is incomplete", id)
	case c.Readable(), b.Lost() && (b.Offsite.Object != "" || nodeReady(view, b.Node)): // it may have been repaired
		return c, nil
	case b.Lost():
		return none, fmt.Errorf("backup %s cannot be read: %s", id, b.Problem)
	case b.Node == "":
		return none, fmt.Errorf("backup %s is on backup target %s, which was removed", id, b.Offsite.Target)
	}
	if _, member := view.Node(c.Node); !member {
		return none, fmt.Errorf("backup %s was on a node that has been removed; see `gitswarm backup ls` for others", id)
	}
	return none, fmt.Errorf("backup %s is on node %s, which is unreachable", id, hostname(view, c.Node))
}

// asBackup returns the record of a backup. Files on a node and a window are described like a file backup,
// because a restore treats them alike once they are in the staged copy.
func asBackup(c copies.Copy) swarm.Backup {
	if c.Backup.ID != "" {
		return c.Backup
	}
	return swarm.Backup{
		Volume: c.Volume, ID: c.ID, From: c.Node, Node: c.Node, Began: c.Taken, Ended: c.Taken,
		Files: true, Size: c.Size, Stamp: c.Stamp, Slots: c.Slots, Offsite: swarm.OffsiteCopy{Target: c.Target},
	}
}

// usesInPlace reports whether a step should make its copy the volume where it is, which takes no time and no
// space. A service whose data is intact stays on its node, except to undo what replaced its data.
func (l layout) usesInPlace(request control.RestoreRequest, step restoreStep, list copies.List) bool {
	from := step.from
	whole := step.slots == "" || from.Slots == "" || from.Slots == step.slots
	if from.Volume != l.id || !whole || l.sharedBeyond(from) || request.Node != "" && request.Node != from.Node {
		return false
	}
	switch from.Kind {
	case copies.Aside:
		return true
	case copies.Moved, copies.Found:
		return request.Node != "" || len(l.services) == 0 || !list.OfSlots(from.Slots).Intact()
	}
	return false
}

// sharedBeyond reports whether a copy's replicas now share their node's files with others, which must keep their directories.
func (l layout) sharedBeyond(from copies.Copy) bool {
	return slices.ContainsFunc(l.copies, func(v swarm.KeptVolume) bool {
		return v.Slots.Overlaps(from.Slots) && v.Slots.Without(from.Slots) != "" && l.directories(v.Slots) != nil
	})
}

// failsOver reports whether a failover does what a job would, but without copying: it promotes the standby
// copies of all volumes that the services need, and fences the lost node.
func failsOver(view *store.View, request control.RestoreRequest, job restoreJob) bool {
	from := job.from
	home, member := view.Node(from.Record.Node)
	whole := len(job.next) == 0 && (job.Slots == "" || job.Slots == from.Slots)
	elsewhere := request.Node != "" && request.Node != from.Node
	ownStandby := from.FailsOver() && from.Volume == job.Volume
	homeLost := !member || home.State == swarm.NodeDown
	return ownStandby && homeLost && whole && !elsewhere
}

// readFrom makes a job from newJob read a copy of any kind. Only a window needs the point.
func (t *term) readFrom(view *store.View, job *restoreJob, from copies.Copy, point control.Point) error {
	if job.from = from; from.Kind == copies.Backup {
		job.Staging.Warning = from.Backup.Warning
		return nil
	}
	if from.Kind == copies.Window {
		return job.readWindow(point)
	}
	if from.Kind == copies.Seed && from.Node == "" { // see recipe.seed
		job.Staging.Seed, job.copiesSeed = from.ID, true
		return nil
	}
	if !t.Store.Speaks(swarm.ChangeLevel) {
		return errOlderManagers
	}
	job.Backup, job.Staging.Copy = "", from.ID
	if from.ID == copies.File {
		return nil
	}
	return checkUpgraded(view, from.Node)
}

// checkUpgraded returns an error unless a node can send its copies and receive uploads.
func checkUpgraded(view *store.View, id swarm.NodeID) error {
	if node, _ := view.Node(id); node.Description.Level < swarm.ChangeLevel {
		return fmt.Errorf("node %s runs an older build; run `gitswarm cluster upgrade`", hostname(view, id))
	}
	return nil
}

// unpackCopy fills the staged copy from files on a node.
func (t *term) unpackCopy(ctx context.Context, job *restoreJob) error {
	transfers := t.extensions().transfers
	if transfers == nil {
		return errors.New("this manager cannot transfer copies")
	}
	return transfers.TransferCopy(ctx, job.from, job.To, job.StagedVolume())
}

func (job *restoreJob) describeSource() string {
	if job.Staging.Window != "" {
		return copies.Describe(job.Staging.Window) + " at " + formatPoint(job.Staging.At)
	}
	if job.Staging.Copy != "" {
		return copies.Describe(job.Staging.Copy)
	}
	return "backup " + job.Backup
}
