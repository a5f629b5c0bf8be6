package main

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"
)

// Operations and faults that only the data scenario has.
const (
	opSync       kind = "sync"
	opSwitchover kind = "switchover"
	opDrill      kind = "drill"
	opRestoreAt  kind = "restore-at"
	opOpenAt     kind = "open-at"

	faultS3 kind = "s3-outage"

	// These take the database's node away for long enough to fail over.
	lossPower     kind = "lose-power"
	lossNetwork   kind = "lose-network"
	lossDaemon    kind = "lose-daemon"
	lossAttention kind = "hang-daemon"
)

var (
	dataOperations  = []kind{opBackup, opBackup, opRestore, opRestore, opMove, opDrain, opSync, opSwitchover, opDrill, opDatabaseRelease}
	pointOperations = []kind{opRestoreAt, opRestoreAt, opOpenAt}
	dataFaults      = []kind{faultS3, faultS3, faultS3, faultReboot, faultRebootAll, faultKill, faultPause, faultPartition, faultCutLink, faultFullDisk, faultClockJump}
	nodeLosses      = []kind{lossPower, lossNetwork, lossDaemon, lossAttention}
)

const (
	dataEventInterval = 10 * time.Second // mean, for operations and for faults

	// A lost node returns when the database runs elsewhere, or after maxLoss. Some return between
	// minLoss and maxEarlyReturn, about when their lease ends and the failover begins.
	minLoss        = 8 * time.Second
	maxEarlyReturn = 22 * time.Second
	maxLoss        = 45 * time.Second
)

// A dataSchedule holds the settings and events of one seed of the data scenario.
type dataSchedule struct {
	Automatic  bool // failover is automatic
	Files      bool // backups are archives of the files, not dumps
	Continuous bool // there are continuous backups too
	Keep       int
	events     []event
}

// newDataSchedule generates a schedule with one loss of the database's node among short faults and
// operations. Two thirds of the faults start shortly after an operation or that loss. With continuous
// backups, one more operation goes to a point in time, in half of the seeds shortly before another event.
func newDataSchedule(seed uint64, nodes int, length time.Duration, without []kind) dataSchedule {
	random := rand.New(rand.NewPCG(seed, 1<<32|uint64(nodes)))
	upTo := func(limit time.Duration) time.Duration {
		return time.Duration(random.Int64N(int64(limit))).Truncate(10 * time.Millisecond)
	}
	draw := func(kinds []kind, at time.Duration) event {
		return event{
			kind: kinds[random.IntN(len(kinds))], at: at, duration: minFault + upTo(maxFault-minFault),
			role: []role{anyNode, databaseNode, leaderNode}[random.IntN(3)], node: random.IntN(nodes), variant: random.IntN(1 << 20),
		}
	}
	s := dataSchedule{Automatic: random.IntN(3) > 0, Files: random.IntN(4) == 0, Keep: 1 + random.IntN(2)}

	loss := draw(nodeLosses, upTo(length/2))
	loss.role, loss.duration = databaseNode, maxLoss
	if random.IntN(4) == 0 {
		loss.duration = minLoss + upTo(maxEarlyReturn-minLoss)
	}
	if !s.Automatic { // without a lease, only a node that is powered off is safe to fail over from
		loss.kind = lossPower
	}
	s.events = []event{loss}
	count := int(max(length/dataEventInterval, 1))
	for range count {
		s.events = append(s.events, draw(dataOperations, upTo(length)))
	}
	for range count {
		at := upTo(length)
		if random.IntN(3) > 0 {
			at = s.events[random.IntN(1+count)].at + upTo(overlapWindow)
		}
		s.events = append(s.events, draw(dataFaults, at))
	}
	if s.Continuous = !s.Files; s.Continuous {
		at := upTo(length)
		if other := s.events[random.IntN(len(s.events))]; random.IntN(2) == 0 {
			at = max(other.at-upTo(overlapWindow), 0)
		}
		s.events = append(s.events, draw(pointOperations, at))
	}
	slices.SortStableFunc(s.events, func(a, b event) int { return cmp.Compare(a.at, b.at) })
	s.events = slices.DeleteFunc(s.events, func(e event) bool { return slices.Contains(without, e.kind) })
	return s
}
