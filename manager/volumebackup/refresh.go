package volumebackup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/manager/internal/backuptarget"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// RefreshTargets reads what the backup targets hold for a volume, or for all volumes if it is empty. The
// error names the targets that could not be read.
func (m *Controller) RefreshTargets(ctx context.Context, volume swarm.VolumeID) error {
	var volumes []swarm.VolumeID
	if volume != "" {
		volumes = append(volumes, volume)
	}
	if unread := m.backupTargets().Refresh(ctx, m.Store.View().BackupTargets(), volumes...); len(unread) > 0 {
		return errors.New(backuptarget.Describe(unread))
	}
	return nil
}

// refreshCopies reads the nodes and buckets again before a command chooses among a volume's copies. It
// returns an error if the newest copy may be in a bucket that cannot be read. A caller ignores that only
// if the user has named a copy. It waits for the network, so it must not run on the Lead goroutine.
func (m *Controller) refreshCopies(ctx context.Context, volume swarm.VolumeID) error {
	var nodes sync.WaitGroup
	nodes.Go(func() { m.awaitImports(ctx) })
	unread := m.backupTargets().Refresh(ctx, m.Store.View().BackupTargets(), volume)
	nodes.Wait()
	if err := checkUnread(m.Store.View(), volume, unread, m.Store.Now()); err != nil {
		return err
	}
	return m.checkImported(volume)
}

// checkImported returns an error if a volume's newest backup is only on a node that has never listed its backups
// to this manager. If that node connected a moment later, a restore would miss the newer ones that it has.
func (m *Controller) checkImported(volume swarm.VolumeID) error {
	view := m.Store.View()
	backups := copiesOf(view, volume).OfKind(copies.Backup).Where(func(c copies.Copy) bool { return c.Defect == copies.Intact })
	for _, newest := range backups.NewestOfEachSlot() {
		node, _ := view.Node(newest.Node)
		_, imported := m.imported.Load(node.ID)
		mayList := m.hasManifests(node) || node.State == swarm.NodeUnknown // as all nodes are after a cluster restore
		if mayList && !imported && newest.Target == "" {
			return fmt.Errorf("node %s has not listed its backups yet, and may have a newer one. "+
				"Try again, or add a backup's ID to the command", hostname(view, node.ID))
		}
	}
	return nil
}

// checkUnread returns an error if a volume's default copy depends on targets that could not be read.
func checkUnread(view *store.View, volume swarm.VolumeID, unread []backuptarget.Unread, now time.Time) error {
	if len(unread) == 0 {
		return nil
	}
	var names []string
	for _, u := range unread {
		names = append(names, u.Target)
	}
	state := view.DataState(volume)
	all := copies.Of(volume, state).WithoutSeeds()
	list := all.Where(func(c copies.Copy) bool {
		return c.Readable() && (c.Kind == copies.Backup || c.Kind != copies.Live && !all.Intact())
	})
	readable := func(c copies.Copy) bool { return state.ReadableWithout(c, names...) }
	var why string
	switch {
	case slices.ContainsFunc(list.NewestOfEachSlot(), func(c copies.Copy) bool { return !readable(c) }):
		why = "The newest backup is only there"
	case slices.ContainsFunc(backuptarget.Unknown(view), func(t swarm.BackupTarget) bool { return slices.Contains(names, t.Name) }):
		why = "It may have a newer backup than the cluster knows of"
	default:
		return nil
	}
	remedy := "No other copy can be read now; see `gitswarm backup target ls`"
	var offers []string
	for _, c := range list.Where(readable).NewestOfEachSlot() {
		offers = append(offers, fmt.Sprintf("%s (%s old)", c.ID, status.Ago(now.Sub(c.Taken))))
	}
	if len(offers) > 0 {
		remedy = "Try again later, or add the ID of a copy that can be read to the command: " + strings.Join(offers, ", ")
	}
	return fmt.Errorf("%s\n%s. %s", backuptarget.Describe(unread), why, remedy)
}
