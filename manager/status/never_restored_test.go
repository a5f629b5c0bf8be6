package status

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestVolumeIsNeverRestoredUntilADrillOrRestoreSucceeds(t *testing.T) {
	history := func(h swarm.DrillHistory) func(*estate) {
		return func(e *estate) { e.Stacks[0].Drills = map[swarm.VolumeID]swarm.DrillHistory{"shop/data": h} }
	}
	for name, tt := range map[string]struct {
		change func(*estate)
		want   bool
	}{
		"only a backup":          {func(*estate) {}, true},
		"skipped drill":          {history(swarm.DrillHistory{Skipped: "no room"}), true},
		"passed drill":           {func(e *estate) { e.Backups[0].Drill = swarm.Drill{Began: noon, Ended: noon} }, false},
		"restore":                {func(e *estate) { e.restore(swarm.RestoreDone, time.Minute) }, false},
		"drilled backup expired": {history(swarm.DrillHistory{Restored: noon}), false},
	} {
		e := newEstate()
		e.backup(time.Hour)
		tt.change(e)
		volume, backup := e.ProtectionOf(e.Stacks[0])[0], BackupOf(e.Snapshot, e.Backups[0])
		if volume.NeverRestored != tt.want || backup.NeverRestored != tt.want || len(volume.Problems) > 0 {
			t.Errorf("%s: never restored = %t and %t with problems %q, want %t and none", name, volume.NeverRestored, backup.NeverRestored, volume.Problems, tt.want)
		}
	}
}

func TestRestoreTimeFollowsAVolumeToAnotherStack(t *testing.T) {
	for name, change := range map[string]func(*estate){
		"history of the old stack": func(e *estate) {
			drills := map[swarm.VolumeID]swarm.DrillHistory{"shop/data": {Restored: noon}}
			e.Stacks = append(e.Stacks, swarm.StackRecord{Name: "store", Drills: drills})
		},
		"old stack removed": func(e *estate) {
			e.restore(swarm.RestoreDone, 0)
			e.Restores[0].Service = "store/db"
		},
	} {
		e := newEstate()
		e.backup(time.Hour)
		change(e)
		volume, backup := e.ProtectionOf(e.Stacks[0])[0], BackupOf(e.Snapshot, e.Backups[0])
		if volume.Verified == nil || !volume.Verified.Equal(noon) || volume.NeverRestored || backup.NeverRestored {
			t.Errorf("%s: restored at %v, never restored = %t and %t; want %v", name, volume.Verified, volume.NeverRestored, backup.NeverRestored, noon)
		}
	}
}
