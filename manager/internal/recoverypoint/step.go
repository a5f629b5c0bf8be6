package recoverypoint

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/dbupgrade"
	"github.com/gitswarm/gitswarm/manager/internal/imageupdate/versions"
	"github.com/gitswarm/gitswarm/swarm"
)

// backupRetry is the time after which a failed backup is repeated. It is long because a file backup
// stops the service. Backups also expire after this time if something else delayed the rollout.
const backupRetry = 15 * time.Minute

// Reason is why a rollout needs a recovery point.
type Reason struct {
	Name   string // follows "before the", and is who the backup was requested by
	OptOut string // how to deploy without the backup
}

// The reasons.
var (
	ImageUpdate  = Reason{"image update", "set x-gitswarm.update.backup: false"}
	Migration    = Reason{"migration", "remove before_migrations from the volume's x-gitswarm.backup"}
	MajorVersion = Reason{"change of major version", "remove the service's x-gitswarm.backup in the same commit"}
)

// Point is a recovery point that a rollout needs.
type Point struct {
	Volume     swarm.VolumeID
	Reason     Reason
	Continuous bool // the volume's continuous backup goes on during the rollout
	Free       bool // that backup works, so no other is needed
}

// PointOf returns a point for the volume of a stack's backup policy.
func PointOf(stack swarm.StackName, policy swarm.BackupPolicy, reason Reason) Point {
	return Point{Volume: swarm.NewVolumeID(stack, policy.Volume), Reason: reason, Continuous: policy.Continuous > 0}
}

// Merge returns one point for each volume, sorted. The reason is that of the first list that has the volume.
func Merge(lists ...[]Point) []Point {
	points := slices.Concat(lists...)
	slices.SortStableFunc(points, func(a, b Point) int { return cmp.Compare(a.Volume, b.Volume) })
	return slices.CompactFunc(points, func(a, b Point) bool { return a.Volume == b.Volume })
}

// Describe returns the point as a step of a plan.
func (p Point) Describe() string {
	if p.Free {
		return "volume " + p.Volume.Shown() + " has a recovery point before the " + p.Reason.Name + " in its continuous backup"
	}
	return "volume " + p.Volume.Shown() + " is backed up before the " + p.Reason.Name
}

// BeforeMajorVersions returns the points of the databases that convert their data by themselves, for good.
func BeforeMajorVersions(running, next *swarm.Stack) (points []Point) {
	for _, change := range dbupgrade.Unconverted(running, next) {
		s := change.Service
		if old, _ := running.Service(s.Name); s.Backup != nil && old.Backup != nil && s.Backup.Volume == old.Backup.Volume {
			points = append(points, PointOf(next.Name, *s.Backup, MajorVersion))
		}
	}
	return points
}

// VolumesToBackUp returns the points that an image update needs: of the volumes with a backup
// policy in running and next, if the image of a tracked service changes. It does not matter who
// wrote the commit, because a merge or squash does not preserve that.
func VolumesToBackUp(running, next *swarm.Stack) (points []Point) {
	if next == nil || !slices.ContainsFunc(next.Services, func(s swarm.Service) bool {
		if !versions.Tracked(s) || s.ImageUpdate.NoBackup {
			return false
		}
		old, existed := running.Service(s.Name)
		return existed && old.Image.Manifest != s.Image.Manifest
	}) {
		return nil
	}
	for _, s := range next.Services {
		if old, _ := running.Service(s.Name); s.Backup != nil && old.Backup != nil && s.Backup.Volume == old.Backup.Volume {
			points = append(points, PointOf(next.Name, *s.Backup, ImageUpdate))
		}
	}
	return Merge(points)
}

// AwaitsBackup reports whether a stack has a rollout that has changed nothing yet, or Continues, and is not a
// rollback. A rollback must not wait for the backup of a service that may be broken.
func AwaitsBackup(r swarm.StackRecord) bool {
	if quarantined(r, r.Accepted.Content) { // only restarts of the healthy content can follow
		return false
	}
	pending := r.Rollout.To.Content != r.Accepted.Content || r.Rollout.Phase == swarm.PhaseWaiting || Continues(r) ||
		r.Rollout.Phase == swarm.PhaseRolledBack // a retry
	rollback := quarantined(r, r.Healthy.Content) || r.Head.Content != r.Accepted.Content && quarantined(r, r.Head.Content)
	return pending && !rollback && !r.Frozen()
}

func quarantined(record swarm.StackRecord, content swarm.Digest) bool {
	return slices.ContainsFunc(record.Quarantine, func(q swarm.Quarantined) bool { return q.Content == content })
}

// Continues reports whether a stack's rollout would go on with replicas that an earlier one has left. It is too
// late then for the backup before an image update, but not for one before a migration that has yet to run.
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
	return "backing up volume " + p.Volume.Shown() + " before the " + p.Reason.Name
}

// BackupFailed explains why a rollout is held.
func BackupFailed(p Point, detail string) string {
	return fmt.Sprintf("the backup of volume %[1]s before the %[2]s failed (%[3]s). Run `gitswarm volume backup %[1]s`, or %[4]s",
		p.Volume.Shown(), p.Reason.Name, detail, p.Reason.OptOut)
}
