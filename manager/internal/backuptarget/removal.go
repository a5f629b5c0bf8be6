package backuptarget

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// Remove makes the cluster forget a target, its key and the backups on it. It deletes nothing from
// the bucket. Unless force is set, it refuses if the target holds backups.
func (t Targets) Remove(ctx context.Context, name string, force bool, by string) (stranded []string, err error) {
	target, err := t.get(name)
	if err != nil {
		return nil, err
	}
	others := slices.DeleteFunc(t.Store.View().BackupTargets(), func(other swarm.BackupTarget) bool { return other.Name == name })
	t.Refresh(ctx, others) // they may have the same backups; if they cannot be read, those count as stranded
	view := t.Store.View()
	if cluster, _ := view.Cluster(); cluster.SupersededBy != "" && len(others) == 0 {
		return nil, failure.Conflict("this cluster was superseded, and needs a backup target to become production again",
			"add another target with `gitswarm backup target add --take-over` first")
	}
	for _, backup := range view.Backups() {
		if backup.Offsite.Target == name && backup.Ended.IsZero() && backup.Kind != swarm.DefaultBackup { // which gives way
			return nil, failure.Conflict(fmt.Sprintf("volume %s is being backed up to target %s", backup.Volume.Shown(), name), "wait for the backup to end, or cancel it")
		}
	}
	stranded = strandedVolumes(view, name)
	if usage := usageOf(view, target); !force && (usage.Backups > 0 || !usage.State.Taken.IsZero()) {
		text := "removing backup target " + name + " deletes the cluster's copy of the key to its backups"
		if len(stranded) > 0 {
			text += ", and only this target has the newest backup of " + strings.Join(stranded, ", ")
		}
		return nil, failure.Conflict(text, "save the output of `gitswarm backup target key "+name+"`, then pass --force")
	}
	_, err = t.Store.Propose(ctx, store.Command{By: by, DropBackupTarget: &name})
	return stranded, err
}

// strandedVolumes names the volumes for which the newest backup of a replica is nowhere but on a target.
func strandedVolumes(view *store.View, target string) (names []string) {
	nodes := view.Nodes()
	for _, volume := range BackedUp(view) {
		state := view.DataStateAmong(volume, nodes)
		newest := copies.Of(volume, state).OfKind(copies.Backup, copies.Window).Where(copies.Copy.Readable).NewestOfEachSlot()
		if slices.ContainsFunc(newest, func(c copies.Copy) bool { return !state.ReadableWithout(c, target) }) {
			names = append(names, view.VolumeName(volume).Shown())
		}
	}
	return names
}

// BackedUp returns the volumes that have the record of a backup or of a recovery window, sorted.
func BackedUp(view *store.View) (volumes []swarm.VolumeID) {
	for _, b := range view.Backups() {
		volumes = append(volumes, b.Volume)
	}
	for _, w := range view.Windows() {
		volumes = append(volumes, w.Volume)
	}
	slices.Sort(volumes)
	return slices.Compact(volumes)
}
