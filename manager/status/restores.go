package status

import (
	"cmp"
	"fmt"
	"time"

	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/dbupgrade"
	"github.com/gitswarm/gitswarm/swarm"
)

// Restore is the API view of a restore of a volume from a backup.
type Restore struct {
	Volume  string    `json:"volume"`
	ID      string    `json:"id" doc:"start time in UTC"`
	Backup  string    `json:"backup" doc:"ID of the backup or of the recovery window"`
	Phase   string    `json:"phase" enum:"stopping,copying,starting,filling,done,returning,failed"`
	Since   time.Time `json:"since" doc:"when the phase started"`
	Node    string    `json:"node,omitempty" doc:"hostname of the node that the volume is restored to"`
	Problem string    `json:"problem,omitempty" doc:"why the restore failed; in the phase done, why the application does not work on the restored data"`
	By      string    `json:"by,omitempty"`

	Note string `json:"note,omitempty" doc:"why the newest backup was not used"`

	Began  *time.Time `json:"began,omitempty"`
	Source string     `json:"source,omitempty" doc:"volume that the backup belongs to, if it is another one"`
	At     *time.Time `json:"at,omitempty" doc:"moment to which a recovery window is restored"`
	Drill  bool       `json:"drill,omitempty" doc:"a restore drill: the volume is not touched"`
	Seed   string     `json:"seed,omitempty" doc:"ID of the seed that a drill prepares, or that a restore copies"`

	Undo string `json:"undo,omitempty" doc:"ID of the data that was set aside and is brought back instead of a backup"`
	Copy string `json:"copy,omitempty" doc:"ID of the copy that is restored instead of a backup, or file for an upload"`

	Replicas string `json:"replicas,omitempty" doc:"numbers of the replicas that get the data, such as 2 or 1-3"`
	Set      string `json:"set,omitempty" doc:"ID of the restore of the whole stack that it belongs to"`

	Upgrade string `json:"upgrade,omitempty" doc:"describes the major upgrade of PostgreSQL that takes the place of a backup"`

	Step    string `json:"step,omitempty" doc:"what the restore is doing; absent once it has ended"`
	Warning string `json:"warning,omitempty" doc:"a problem after the data was restored"`
	Failure string `json:"failure,omitempty" enum:"canceled,interrupted,backup-lost,not-needed,with-stack,inconclusive" doc:"kind of problem; absent for other causes"`
}

// RestoreOf returns the API view of a restore.
func RestoreOf(s Snapshot, r swarm.Restore) Restore {
	view := Restore{
		Note: s.skippedBackup(r), Undo: r.Staging.Undo, Copy: r.Staging.Copy, Replicas: string(r.Slots), Set: r.Staging.Set, Seed: r.Staging.Seed,
		Volume: s.shown(r.Volume), ID: r.ID, Backup: cmp.Or(r.Backup, r.Staging.Window), Phase: r.Phase.String(), Since: r.Since,
		Node: s.listedHostname(r.To), Problem: r.Problem, By: r.By, At: optionalTime(r.Staging.At),
		Began: optionalTime(r.Staging.Began), Drill: r.Staging.Drill, Warning: r.Staging.Warning, Failure: string(r.Staging.Failure),
	}
	if !r.Phase.Ended() {
		view.Step = r.Phase.Describe()
	}
	if r.Staging.Undo != "" && r.Phase == swarm.RestorePreparing {
		view.Step = swarm.RestoreHolding.Describe() // there is no backup to read
	} else if r.Staging.Copy != "" && r.Phase == swarm.RestorePreparing {
		view.Step = "reading " + copies.Describe(r.Staging.Copy)
	} else if r.Staging.Window != "" && r.Phase == swarm.RestorePreparing {
		view.Step = "replaying the continuous backup"
	}
	if r.Staging.UpgradeTo != "" {
		if view.Upgrade = dbupgrade.Name(r); view.Step != "" {
			view.Step = dbupgrade.Step(r)
		}
	}
	if r.Staging.Drill && r.Staging.Seed != "" && view.Step != "" {
		view.Step = "preparing a seed: " + view.Step
	}
	if r.Staging.Source != r.Volume {
		view.Source = s.shown(r.Staging.Source)
	}
	return view
}

// skippedBackup explains why a restore does not read the newest backup, or returns "".
func (s Snapshot) skippedBackup(r swarm.Restore) string {
	if r.Backup == "" {
		return ""
	}
	backups := s.copiesOf(cmp.Or(r.Staging.Source, r.Volume)).OfKind(copies.Backup).OfSlots(r.Slots)
	newer := backups.Where(func(c copies.Copy) bool { return c.ID > r.Backup })
	if newest, ok := completed(newer).Newest(); ok && followsReset(backups, newest) {
		return fmt.Sprintf("skipped the newer backup %s, which was taken after the volume started empty; to restore it, pass --backup %[1]s", newest.ID)
	}
	if lost, ok := newer.Where(func(c copies.Copy) bool { return c.Defect == copies.Lost }).Newest(); ok {
		return fmt.Sprintf("skipped the newer backup %s: %s", lost.ID, lost.Backup.Problem)
	}
	return ""
}

// restoredFrom names what a restore reads.
func restoredFrom(r swarm.Restore) string {
	if r.Staging.Window != "" {
		return "the continuous backup as of " + r.Staging.At.UTC().Format(time.DateTime+" MST")
	}
	if r.Staging.Copy != "" {
		return copies.Describe(r.Staging.Copy)
	}
	if r.Staging.Undo != "" {
		return "data that was set aside"
	}
	return "backup " + r.Backup
}
