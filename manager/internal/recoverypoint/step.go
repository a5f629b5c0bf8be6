package recoverypoint

import (
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/backuppolicy"
	"github.com/gitswarm/gitswarm/swarm"
)

// backupRetry is the time after which a failed backup is repeated. It is long because a file backup
// pauses or stops the service. Backups also expire after this time if something else delayed the rollout.
const backupRetry = 15 * time.Minute

// Reason is why a rollout needs a recovery point. It follows "before the", and is who the backup was requested by.
type Reason string

// The reasons.
const (
	Migration    Reason = "migration"
	MajorVersion Reason = "change of major version"
	ImageUpdate  Reason = "image update"
)

// Point is a recovery point that a rollout needs.
type Point struct {
	Volume  swarm.VolumeID
	Name    swarm.VolumeID  // what users call the volume; differs from Volume after a rename
	Service swarm.ServiceID // whose x-gitswarm.backup can turn it off
	Reason  Reason
	Free    bool // a continuous backup that works continues during the rollout, so no other is needed

	continuous bool
}

func pointOf(stack swarm.StackName, policy backuppolicy.Policy, reason Reason) Point {
	return Point{
		Volume: policy.Volume, Service: swarm.NewServiceID(stack, policy.Name), Reason: reason, continuous: policy.Backup.Continuous > 0,
	}
}

// Describe returns the point as a step of a plan.
func (p Point) Describe() string {
	if p.Free {
		return "volume " + p.Name.Shown() + " has a recovery point before the " + string(p.Reason) + " in its continuous backup"
	}
	return "volume " + p.Name.Shown() + " is backed up before the " + string(p.Reason)
}

// AwaitsBackup reports whether a stack has a rollout that has changed nothing yet, or Continues, and is not a
// rollback. A rollback must not wait for the backup of a service that may be broken.
func AwaitsBackup(r swarm.StackRecord) bool {
	if quarantined(r, r.Accepted.Content) { // only restarts of the healthy content can follow
		return false
	}
	pending := r.Rollout.To.Content != r.Accepted.Content || r.Rollout.Phase == swarm.PhaseWaiting || Continues(r) ||
		r.Rollout.Phase == swarm.PhaseRolledBack // a retry
	return pending && !returnsToHealthy(r) && !r.Frozen()
}

// returnsToHealthy reports whether a stack goes back to a revision that has been healthy. The quarantine alone does
// not show that: if a rollback fails, it is still there when the next commit arrives.
func returnsToHealthy(r swarm.StackRecord) bool {
	leaves := quarantined(r, r.Healthy.Content) || r.Head.Content != r.Accepted.Content && quarantined(r, r.Head.Content)
	succeeded := func(e swarm.Ended) bool { return e.Phase == swarm.PhaseHealthy && e.To.Revision == r.Accepted.Revision }
	return leaves && (r.Accepted.Revision == r.Healthy.Revision || slices.ContainsFunc(r.History, succeeded))
}

func quarantined(record swarm.StackRecord, content swarm.Digest) bool {
	return slices.ContainsFunc(record.Quarantine, func(q swarm.Quarantined) bool { return q.Content == content })
}

// Continues reports whether a stack's rollout would proceed with replicas that an earlier one has left. It is too
// late then for the backup before a new image, but not for one before a migration that has yet to run.
func Continues(r swarm.StackRecord) bool {
	tookOver := r.Rollout.Phase == swarm.PhaseWaiting && !r.Rollout.Touched.IsZero()
	halted := r.Rollout.Phase == swarm.PhasePaused || r.Rollout.Phase == swarm.PhaseFailed
	return r.Rollout.To.Content == r.Accepted.Content && (tookOver || halted)
}

// BackupStep decides what a rollout that began at the given time still needs. The backups are those
// of the volumes, oldest first for each. It returns why the rollout waits, or "", and the point to
// back up now, if any. Volumes take turns, because a file backup stops services that a dump may need.
func BackupStep(points []Point, backups []swarm.Backup, began, now time.Time) (wait string, start Point) {
	last := make(map[swarm.VolumeID]swarm.Backup)
	backups = slices.Clone(backups)
	slices.SortStableFunc(backups, func(a, b swarm.Backup) int { return a.Began.Compare(b.Began) })
	for _, b := range slices.Backward(backups) {
		if at := slices.IndexFunc(points, func(p Point) bool { return p.Volume == b.Volume }); at >= 0 && b.Ended.IsZero() {
			return backingUp(points[at]), Point{}
		}
		// Only an unbroken series counts: each backup ended shortly before the next began, or now.
		if _, seen := last[b.Volume]; !seen && !b.Began.Before(began) && now.Sub(b.Ended) < backupRetry {
			last[b.Volume], now = b, b.Began
		}
	}
	for _, p := range points {
		if b := last[p.Volume]; b.Problem != "" && b.Failure != swarm.BackupInterrupted {
			return BackupFailed(p, "see `gitswarm backup ls`"), Point{}
		}
	}
	for _, p := range points {
		if !last[p.Volume].Good() {
			return backingUp(p), p
		}
	}
	return "", Point{}
}

func backingUp(p Point) string {
	return "backing up volume " + p.Name.Shown() + " before the " + string(p.Reason)
}

// BackupFailed explains why a rollout is held.
func BackupFailed(p Point, detail string) string {
	return fmt.Sprintf("the backup of volume %[1]s before the %[2]s failed (%[3]s). Run `gitswarm volume backup %[1]s`, "+
		"or set before_migrations: false in x-gitswarm.backup of %[4]s to deploy without it", p.Name.Shown(), p.Reason, detail, p.Service)
}
