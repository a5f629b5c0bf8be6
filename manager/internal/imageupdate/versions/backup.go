package versions

import (
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// backupRetry is the time after which a failed backup is repeated. It is long because a file backup
// stops the service. Backups also expire after this time if something else delayed the rollout.
const backupRetry = 15 * time.Minute

// VolumesToBackUp returns the volumes to back up before next replaces running: those with a backup
// policy in both, if the image of a tracked service changes. It does not matter who wrote the
// commit, because a merge or squash does not preserve that.
func VolumesToBackUp(running, next *swarm.Stack) (volumes []swarm.VolumeID) {
	if next == nil || !slices.ContainsFunc(next.Services, func(s swarm.Service) bool {
		if !Tracked(s) || s.ImageUpdate.NoBackup {
			return false
		}
		old, existed := running.Service(s.Name)
		return existed && old.Image.Manifest != s.Image.Manifest
	}) {
		return nil
	}
	for _, s := range next.Services {
		if old, _ := running.Service(s.Name); s.Backup != nil && old.Backup != nil && s.Backup.Volume == old.Backup.Volume {
			volumes = append(volumes, swarm.NewVolumeID(next.Name, s.Backup.Volume))
		}
	}
	slices.Sort(volumes)
	return slices.Compact(volumes)
}

// AwaitsBackup reports whether a stack has a rollout that has changed nothing yet and is not a
// rollback. A rollback must not wait for the backup of a service that may be broken.
func AwaitsBackup(r swarm.StackRecord) bool {
	if quarantined(r, r.Accepted.Content) { // only restarts of the healthy content can follow
		return false
	}
	pending := r.Rollout.To.Content != r.Accepted.Content || r.Rollout.Phase == swarm.PhaseWaiting && r.Rollout.Touched.IsZero() ||
		r.Rollout.Phase == swarm.PhaseRolledBack // a retry
	rollback := quarantined(r, r.Healthy.Content) || r.Head.Content != r.Accepted.Content && quarantined(r, r.Head.Content)
	return pending && !rollback && !r.Frozen()
}

// BackupStep decides what a rollout that began at the given time still needs. The backups are those
// of the volumes, oldest first for each. It returns why the rollout waits, or "", and the volume to
// back up now, or "". Volumes take turns, because a file backup stops services that a dump may need.
func BackupStep(volumes []swarm.VolumeID, backups []swarm.Backup, began, now time.Time) (wait string, start swarm.VolumeID) {
	last := make(map[swarm.VolumeID]swarm.Backup)
	backups = slices.Clone(backups)
	slices.SortStableFunc(backups, func(a, b swarm.Backup) int { return a.Began.Compare(b.Began) })
	for _, b := range slices.Backward(backups) {
		if b.Ended.IsZero() {
			return backingUp(b.Volume), ""
		}
		// Only an unbroken series counts: each backup ended shortly before the next began, or now.
		if _, seen := last[b.Volume]; !seen && !b.Began.Before(began) && now.Sub(b.Ended) < backupRetry {
			last[b.Volume], now = b, b.Began
		}
	}
	for _, volume := range volumes {
		if b := last[volume]; b.Problem != "" && b.Failure != swarm.BackupInterrupted {
			return BackupFailed(volume, "see `gitswarm backup ls`"), ""
		}
	}
	for _, volume := range volumes {
		if !last[volume].Good() {
			return backingUp(volume), volume
		}
	}
	return "", ""
}

func backingUp(volume swarm.VolumeID) string {
	return "backing up volume " + volume.Shown() + " before the image update"
}

// BackupFailed explains why a rollout is held.
func BackupFailed(volume swarm.VolumeID, detail string) string {
	return fmt.Sprintf("the backup of volume %[1]s before the image update failed (%[2]s). "+
		"Run `gitswarm volume backup %[1]s`, or set x-gitswarm.update.backup: false", volume.Shown(), detail)
}
