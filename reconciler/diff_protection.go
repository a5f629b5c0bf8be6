package reconciler

import (
	"cmp"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// protectionChanges describes how a service's backup and standby policies change. It names settings
// but not their values, because backup commands can contain secrets.
func protectionChanges(from, to swarm.Service) (changes []string) {
	switch old, next := from.Backup, to.Backup; {
	case old == nil && next == nil:
	case old == nil:
		changes = append(changes, "volume "+next.Volume+" gets backups: "+cmp.Or(next.Schedule, "@daily"))
	case next == nil && to.BackupOptOut.All:
	case next == nil:
		changes = append(changes, "volume "+old.Volume+" gets only the default backups")
	case fields(*old, *next) != "":
		changes = append(changes, "backup "+backupKeys.Replace(fields(*old, *next))+" changed")
	}
	changes = append(changes, optOutChanges(from.BackupOptOut, to.BackupOptOut)...)

	old, next := cmp.Or(from.Standby, &swarm.StandbyPolicy{}), cmp.Or(to.Standby, &swarm.StandbyPolicy{})
	switch {
	case from.Standby != nil && to.Standby == nil:
		return append(changes, "its volumes NO LONGER have a standby copy")
	case old.Interval != next.Interval:
		changes = append(changes, "standby copy every "+next.Interval.String())
	case old.MaxPause != next.MaxPause:
		changes = append(changes, "standby max_pause changed")
	}
	switch {
	case old.MaxDataLoss == next.MaxDataLoss:
	case next.MaxDataLoss == 0:
		changes = append(changes, "failover to the standby copy is no longer automatic")
	default:
		changes = append(changes, "automatic failover to the standby copy with up to "+next.MaxDataLoss.String()+" of data loss")
	}
	return changes
}

// optOutChanges describes which default backups are turned off, and which are turned on again.
func optOutChanges(from, to swarm.BackupOptOut) (changes []string) {
	describe := func(wasOff, off bool, turnedOff, turnedOn string) {
		if off && !wasOff {
			changes = append(changes, turnedOff)
		} else if wasOff && !off {
			changes = append(changes, turnedOn)
		}
	}
	describe(from.All, to.All, "its volumes are NO LONGER backed up", "its volumes are backed up again")
	if !to.All {
		describe(from.Continuous, to.Continuous, "continuous backups are turned off", "continuous backups are no longer turned off")
		describe(from.RecoveryPoints, to.RecoveryPoints, "its volumes NO LONGER get a recovery point before a migration",
			"its volumes get a recovery point before a migration again")
	}
	return changes
}

// backupKeys maps the fields of swarm.BackupPolicy to their Compose keys where the two differ.
var backupKeys = strings.NewReplacer("keepfor", "keep", "periods", "keep")
