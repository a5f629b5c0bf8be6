package dbupgrade

import (
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Running returns the upgrade among a volume's restores that has neither switched nor ended.
func Running(restores []swarm.Restore) (swarm.Restore, bool) {
	for _, r := range restores {
		if r.Staging.UpgradeTo != "" && (r.Phase <= swarm.RestoreSwitching || r.Phase == swarm.RestoreReturning) {
			return r, true
		}
	}
	return swarm.Restore{}, false
}

// Failure returns why the data of a finding must not be converted by a rollout that began at the given time, or
// "". Each attempt stops the database, so only an interrupted one is repeated. An undo counts from its own time,
// because the upgrade may have been that of an earlier rollout.
func Failure(f Finding, restores []swarm.Restore, began time.Time) string {
	var undo swarm.Restore // the last one that has replaced the data
	for _, r := range slices.Backward(restores) {
		// Until the node reports, only an undo of this very upgrade is known to have brought older data.
		older := f.Verdict == Converts || f.Verdict == Unreported && undo.Staging.Undo == r.ID
		switch {
		case r.Staging.Preview != "" && r.Staging.UpgradeTo == "" && r.Staging.Undo == "": // the preview has new data since
			return ""
		case r.Staging.UpgradeTo == "" && undo.ID == "" && hasSwitched(r):
			undo = r
		case r.Staging.UpgradeTo != f.To || !older:
		case r.Phase == swarm.RestoreDone && (!r.Since.Before(began) || !undo.Since.Before(began)):
			return "the " + Name(r) + " was undone"
		case r.Phase == swarm.RestoreFailed && r.Staging.Failure != swarm.RestoreInterrupted && !r.Since.Before(began):
			return "the " + Name(r) + " failed: " + r.Problem
		}
	}
	return ""
}

// hasSwitched reports whether a restore has replaced the data of its volume.
func hasSwitched(r swarm.Restore) bool {
	return !r.Staging.Drill && r.Phase >= swarm.RestoreResuming && r.Phase <= swarm.RestoreDone
}

// Name describes an upgrade.
func Name(r swarm.Restore) string {
	return "upgrade from PostgreSQL " + r.Staging.UpgradeFrom + " to " + r.Staging.UpgradeTo
}

// Step describes what an upgrade does in its phase.
func Step(r swarm.Restore) string {
	switch r.Phase {
	case swarm.RestorePreparing:
		return "testing the schema with the new version"
	case swarm.RestoreHolding:
		return "stopping the database and its clients"
	case swarm.RestoreLoading:
		return "copying the rows"
	case swarm.RestoreVerifying:
		return "verifying the new data"
	case swarm.RestoreSwitching:
		return "switching to the new data"
	}
	return r.Phase.Describe()
}

// WayBack says how to revert an upgrade that has switched. The volume is given by the name that users know.
func WayBack(r swarm.Restore, volume string) string {
	return fmt.Sprintf("to go back before %s, revert the commit and run `gitswarm volume undo %s`, which loses all later writes",
		utc(KeptUntil(r)), volume)
}

// Space returns the bytes that the upgrade of a volume needs: for the new data, and for the old server's scratch
// layer, into which it copies each file that it opens.
func Space(size int64) int64 { return 2 * size }

const (
	fixedDowntime = 30 * time.Second // for stopping and starting servers, and for the verification
	loadRate      = 15 << 20         // bytes of the volume per second; a slow estimate
)

// Downtime estimates how long an upgrade stops a database. The newest drill that has loaded a dump is the best
// measure; without one, the volume's size has to do.
func Downtime(size int64, backups []swarm.Backup) (_ time.Duration, drilled bool) {
	for _, b := range slices.Backward(backups) {
		if !b.Files && !b.Drill.Ended.IsZero() && !b.Drill.Failed() {
			return (fixedDowntime + b.Drill.Ended.Sub(b.Drill.Began)).Round(10 * time.Second), true
		}
	}
	return (fixedDowntime + time.Duration(size/loadRate)*time.Second).Round(10 * time.Second), false
}
