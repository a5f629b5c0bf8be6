package volumebackup

import (
	"cmp"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/cron"
	"github.com/gitswarm/gitswarm/swarm"
)

// This file holds the policies for scheduling, time limits and node choice. They are pure: all
// state and the current time are arguments.

const (
	failureBackoff  = 15 * time.Minute // after a failure, unless the next scheduled run comes first
	maxPostponement = 10 * time.Minute // before a backup that cannot start is recorded as failed
)

// Due returns when a volume's next scheduled backup starts, or the zero time if none is scheduled.
// The since argument is when the service was deployed in its current form.
//
// The first backup that uses a command is due immediately, so that a mistake shows up during
// deployment rather than overnight. A file backup stops the service, so it always waits for the
// schedule.
func Due(policy swarm.BackupPolicy, backups []swarm.Backup, since time.Time) time.Time {
	return schedule{policy, cron.Next}.due(backups, since, time.Time{})
}

// schedule evaluates the schedule of a policy.
type schedule struct {
	policy swarm.BackupPolicy
	cron   func(line, zone string, after time.Time) (time.Time, error)
}

// next returns the first scheduled time after the given one, or the zero time if there is none.
func (s schedule) next(after time.Time) time.Time {
	next, err := s.cron(s.policy.Schedule, s.policy.TimeZone, after)
	if err != nil { // the schedule was accepted by a newer build
		return time.Time{}
	}
	return next
}

// due implements Due. The now argument may be zero.
func (s schedule) due(backups []swarm.Backup, since, now time.Time) time.Time {
	switch {
	case s.policy.Schedule == "":
		return time.Time{}
	case len(backups) == 0 && s.policy.Dumps():
		return since
	case len(backups) == 0:
		return s.next(since)
	}
	last := backups[len(backups)-1]
	next, retryAt := s.next(last.Began), last.Ended.Add(failureBackoff)
	switch {
	case !now.IsZero() && last.Began.After(now): // recorded by another cluster, whose clock was ahead
		return now
	case neverStarted(last):
		return last.Ended
	case last.Lost(): // someone is restoring, so the volume's current data may be damaged
		return next
	case last.Problem != "" && last.Failure != swarm.BackupCanceled && retryAt.Before(next):
		return retryAt
	}
	return next
}

// missed reports whether a scheduled time has passed without a backup or a record of its failure.
// Unlike due, it ignores retries and the early first dump, so that each missed run is reported once.
func (s schedule) missed(backups []swarm.Backup, since, now time.Time) bool {
	if len(backups) > 0 {
		since = backups[len(backups)-1].Began
	}
	return !s.next(since).After(now)
}

// maxWait returns how long a due backup waits for a rollout, a job or a restart to finish.
func (s schedule) maxWait(now time.Time) time.Duration {
	next := s.next(now)
	return min(maxPostponement, s.next(next).Sub(next)/2)
}

// neverStarted reports whether a record stands for a scheduled backup that could not start. Such a
// backup is made as soon as it can be.
func neverStarted(b swarm.Backup) bool {
	return b.Problem != "" && b.Node == "" && b.Offsite.Target == "" && b.Ended.Equal(b.Began)
}

// The bounds of the default timeout.
const (
	minTimeout    = time.Hour
	firstTimeout  = 6 * time.Hour  // while there is no successful backup to compare with
	backupTimeout = 24 * time.Hour // also limits a restore
)

// timeout returns the time limit for a volume's next backup. The default is ten times the duration
// of its slowest backup, so a hung dump of a small database ends after an hour while a large one
// keeps the time it needs. It doubles after a timeout, in case the data has grown suddenly.
func timeout(policy swarm.BackupPolicy, backups []swarm.Backup) time.Duration {
	if policy.Timeout > 0 {
		return policy.Timeout
	}
	limit := minTimeout
	if !slices.ContainsFunc(backups, swarm.Backup.Good) {
		limit = firstTimeout
	}
	for _, b := range backups {
		switch took := min(b.Ended.Sub(b.Began), backupTimeout); {
		case b.Good():
			limit = max(limit, 10*took)
		case b.Failure == swarm.BackupTimedOut:
			limit = max(limit, 2*took)
		}
	}
	return min(limit, backupTimeout).Round(time.Minute)
}

// Running returns the backup that is in progress, if any.
func Running(backups []swarm.Backup) (swarm.Backup, bool) {
	at := slices.IndexFunc(backups, func(b swarm.Backup) bool { return b.Ended.IsZero() })
	if at < 0 {
		return swarm.Backup{}, false
	}
	return backups[at], true
}

// Choose returns the node on which to store a volume's next backup if nothing is known about free
// space, or "" if none is eligible. In order of priority, it prefers a node other than the volume's
// own, a node that is not low on disk space, and the node that stores the fewest backup bytes. The
// last argument lists the backups of all volumes.
func Choose(nodes []swarm.Node, from swarm.NodeID, all []swarm.Backup) swarm.NodeID {
	if ranked := rankNodes(nodes, from, all); len(ranked) > 0 {
		return ranked[0].ID
	}
	return ""
}

// rankNodes returns the nodes that can store backups, in the order of preference of Choose.
func rankNodes(nodes []swarm.Node, from swarm.NodeID, all []swarm.Backup) []swarm.Node {
	stored := make(map[swarm.NodeID]int64)
	for _, b := range all {
		stored[b.Node] += b.Size
	}
	eligible := slices.DeleteFunc(slices.Clone(nodes), func(n swarm.Node) bool {
		return n.State != swarm.NodeReady || n.Description.Level < level || n.Availability == swarm.NodeDrained
	})
	slices.SortFunc(eligible, func(a, b swarm.Node) int {
		return cmp.Or(
			compareBool(a.ID == from, b.ID == from),
			compareBool(a.Description.LowSpace != "", b.Description.LowSpace != ""),
			cmp.Compare(stored[a.ID], stored[b.ID]),
			cmp.Compare(a.ID, b.ID),
		)
	})
	return eligible
}

// candidate is a node that could store a backup.
type candidate struct {
	node swarm.NodeID
	free int64 // bytes that backups may still use, or unknownSpace
}

// unknownSpace is the free space of a node that did not report it.
const unknownSpace = -1

// orderBySpace reorders candidates for a backup of the expected size, which is 0 if it is unknown.
// Nodes with ample space keep their order and come first, so that backups stay spread out. The
// volume's own node comes after every node on which the backup may fit.
func orderBySpace(candidates []candidate, from swarm.NodeID, size int64) {
	var ample int64
	for _, c := range candidates {
		if c.node != from {
			ample = max(ample, c.free/2)
		}
	}
	if size > 0 {
		ample = min(ample, 10*size)
	}
	tooSmall := func(c candidate) bool { return c.free != unknownSpace && c.free <= size }
	slices.SortStableFunc(candidates, func(a, b candidate) int {
		return cmp.Or(
			compareBool(tooSmall(a), tooSmall(b)),
			compareBool(a.node == from, b.node == from),
			cmp.Compare(min(b.free, ample), min(a.free, ample)),
		)
	})
}

// compareBool orders false before true.
func compareBool(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}
