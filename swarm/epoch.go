package swarm

import (
	"strings"
	"time"
)

// Epoch names one life of a cluster. Each restore and each rehearsal begins a new one, so two
// copies of a cluster can tell their data apart although they share a history. A cluster that was
// never restored has the empty epoch.
//
// The text is the start time in UTC and a random part: "20261221-031500-k3x9q2". A later epoch
// therefore compares greater.
type Epoch string

const (
	epochLayout     = "20060102-150405"
	rehearsalSuffix = "-rehearsal"
)

// Next returns an epoch that begins at now, or right after e if the clock is behind. The unique
// argument keeps apart the epochs that begin in the same second.
func (e Epoch) Next(now time.Time, unique string, rehearsal bool) Epoch {
	if earliest := e.Began().Add(time.Second); now.Before(earliest) {
		now = earliest
	}
	next := now.UTC().Format(epochLayout) + "-" + unique
	if rehearsal {
		next += rehearsalSuffix
	}
	return Epoch(next)
}

// Began returns when the epoch began. It is zero for the empty epoch.
func (e Epoch) Began() time.Time {
	began, _ := time.Parse(epochLayout, string(e[:min(len(e), len(epochLayout))]))
	return began
}

// Rehearsal reports whether the epoch is that of a trial restore.
func (e Epoch) Rehearsal() bool { return strings.HasSuffix(string(e), rehearsalSuffix) }

// Continues reports whether files that the cluster has no record of can be a later state of its
// data, as opposed to the work of another copy of the cluster. That is so if the cluster wrote them
// after the backup from which it was restored.
func (c Cluster) Continues(stamp VolumeStamp) bool {
	if stamp.Epoch == c.Epoch {
		return true
	}
	return !stamp.Epoch.Rehearsal() && stamp.Epoch < c.Epoch && !stamp.Since.Before(c.RestoredFrom)
}
