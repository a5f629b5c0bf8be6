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
		changes = append(changes, "volume "+next.Volume+" gets backups: "+cmp.Or(next.Schedule, "on request"))
	case next == nil:
		changes = append(changes, "volume "+old.Volume+" is NO LONGER backed up")
	case fields(*old, *next) != "":
		changes = append(changes, "backup "+backupKeys.Replace(fields(*old, *next))+" changed")
	}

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

// backupKeys maps the fields of swarm.BackupPolicy to their Compose keys where the two differ.
var backupKeys = strings.NewReplacer("keepfor", "keep", "periods", "keep")
