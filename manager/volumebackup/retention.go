package volumebackup

import (
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// This file implements backup retention. It is pure: all state and the current time are arguments.

// keepRecoveryPoints bounds a volume's recovery points regardless of its policy. Every release with a pre_start
// step makes one, so there must be room for several attempts at a fix after the release that did the harm.
var keepRecoveryPoints = swarm.BackupPolicy{Keep: 10, KeepFor: 14 * 24 * time.Hour}

// backupMakers has the services whose policies cover each volume.
type backupMakers map[swarm.VolumeID][]swarm.ServiceID

func isManual(b swarm.Backup) bool {
	return b.Kind == swarm.ManualBackup || b.Kind == "" && b.By != ""
}

func isRecoveryPoint(b swarm.Backup) bool { return b.Kind == swarm.RecoveryPoint }

func isScheduled(b swarm.Backup) bool { return !isManual(b) && !isRecoveryPoint(b) }

// only returns the backups that match.
func only(backups []swarm.Backup, matches func(swarm.Backup) bool) []swarm.Backup {
	return slices.DeleteFunc(slices.Clone(backups), func(b swarm.Backup) bool { return !matches(b) })
}

// excludeOtherServices filters out backups that other services make of the same volume. When stacks
// share a volume, each has its own schedule and retention policy.
func excludeOtherServices(backups []swarm.Backup, service swarm.ServiceID, makers backupMakers) []swarm.Backup {
	return slices.DeleteFunc(slices.Clone(backups), func(b swarm.Backup) bool {
		return b.Service != service && slices.Contains(makers[b.Volume], b.Service)
	})
}

// Expired applies the retention policy to a volume's backups and returns those to delete, newest
// first. The backups must be sorted oldest first. Scheduled backups, manual ones and recovery points are
// counted separately. A failed backup is kept until the next backup has
// ended. Whatever the policy says, these are kept:
//
//   - the newest successful backup, and the newest one that has not failed a restore drill;
//   - the newest backup with an off-site copy;
//   - if drills are scheduled or the last one failed, the backup of the last drill and the newest
//     backup that passed one.
//
// A missing or corrupt backup takes no other one's place. It is kept for as long as it would have
// been if it were intact, because it may return or be repaired.
func Expired(policy swarm.BackupPolicy, backups []swarm.Backup, now time.Time) []swarm.Backup {
	ended := slices.DeleteFunc(slices.Clone(backups), func(b swarm.Backup) bool { return b.Ended.IsZero() })
	if len(ended) == 0 {
		return nil
	}
	slices.Reverse(ended)
	good := slices.DeleteFunc(slices.Clone(ended), func(b swarm.Backup) bool {
		deletedFromTarget := b.Node == "" && b.Offsite.Target != "" && !b.Offsite.Stored()
		return !b.Good() || deletedFromTarget
	})
	keep := retain(policy, good, now)
	keep[ended[0].ID] = true
	ifIntact := retain(policy, slices.DeleteFunc(slices.Clone(ended), func(b swarm.Backup) bool { return !b.Good() && !b.Lost() }), now)
	return slices.DeleteFunc(ended, func(b swarm.Backup) bool { return keep[b.ID] || b.Lost() && ifIntact[b.ID] })
}

// retain returns those of the successful backups, sorted newest first, that a policy keeps.
func retain(policy swarm.BackupPolicy, good []swarm.Backup, now time.Time) retained {
	keep := retained{}
	for _, series := range [][]swarm.Backup{only(good, isScheduled), only(good, isManual)} { // neither evicts the other
		keep.recent(policy, series, now)
		keep.periodic(policy, series)
	}
	keep.recent(keepRecoveryPoints, only(good, isRecoveryPoint), now)
	keep.first(good, swarm.Backup.Good)
	keep.first(good, func(b swarm.Backup) bool { return !b.Drill.Failed() })
	keep.first(good, func(b swarm.Backup) bool { return b.Offsite.Stored() })
	keep.drilled(policy, good)
	return keep
}

// retained is a set of backup IDs. Its methods add to it from backups that are sorted newest first.
type retained map[string]bool

// first adds the newest backup that matches.
func (r retained) first(backups []swarm.Backup, matches func(swarm.Backup) bool) {
	if at := slices.IndexFunc(backups, matches); at >= 0 {
		r[backups[at].ID] = true
	}
}

// recent adds the backups within the policy's limits for number and age. Backups that failed a
// drill are counted separately, so they do not evict usable ones.
func (r retained) recent(policy swarm.BackupPolicy, backups []swarm.Backup, now time.Time) {
	usable, failed := 0, 0
	for _, b := range backups {
		if b.Drill.Failed() {
			failed++
		}
		tooMany := policy.Keep > 0 && (usable >= policy.Keep || b.Drill.Failed() && failed > policy.Keep)
		tooOld := policy.KeepFor > 0 && now.Sub(b.Began) > policy.KeepFor
		if !tooMany && !tooOld {
			r[b.ID] = true
		}
		if !b.Drill.Failed() {
			usable++
		}
	}
}

// drilled adds the backup of the latest drill, from which the next drill is scheduled, and the
// newest backup that passed a drill.
func (r retained) drilled(policy swarm.BackupPolicy, backups []swarm.Backup) {
	if len(backups) == 0 {
		return
	}
	latest := slices.MaxFunc(backups, func(a, b swarm.Backup) int { return a.Drill.Began.Compare(b.Drill.Began) })
	if latest.Drill.Failed() || policy.Verify.Every > 0 {
		r[latest.ID] = true
		r.first(backups, func(b swarm.Backup) bool { return !b.Drill.Ended.IsZero() && !b.Drill.Failed() })
	}
}

// periodic adds the newest backup of each of the most recent days, ISO weeks and months. Periods
// without a backup do not count, so an outage does not use up the history.
func (r retained) periodic(policy swarm.BackupPolicy, backups []swarm.Backup) {
	if policy.Periods == (swarm.KeepPeriods{}) {
		return
	}
	zone, err := time.LoadLocation(policy.TimeZone)
	if err != nil { // the zone was accepted by a newer build
		zone = time.UTC
	}
	add := func(count int, period func(time.Time) (year, number int)) {
		seen := make(map[[2]int]bool)
		for _, b := range backups {
			year, number := period(b.Began.In(zone))
			if key := [2]int{year, number}; len(seen) < count && !seen[key] && !b.Drill.Failed() {
				seen[key], r[b.ID] = true, true
			}
		}
	}
	add(policy.Periods.Daily, func(t time.Time) (int, int) { return t.Year(), t.YearDay() })
	add(policy.Periods.Weekly, time.Time.ISOWeek)
	add(policy.Periods.Monthly, func(t time.Time) (int, int) { return t.Year(), int(t.Month()) })
}
