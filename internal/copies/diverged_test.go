package copies

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestDiverged(t *testing.T) {
	hour := func(n int) time.Time { return time.Date(2026, 12, 1, n, 0, 0, 0, time.UTC) }
	first, second := swarm.Epoch("").Next(hour(4), "a", false), swarm.Epoch("").Next(hour(8), "b", false)
	original := swarm.VolumeStamp{UID: "u", Generation: 1, Since: hour(0)}
	restored := swarm.VolumeStamp{UID: "u", Generation: 2, Since: hour(5), Epoch: first}
	oldSite, newSite := swarm.Cluster{}, swarm.Cluster{Epoch: first, RestoredFrom: hour(2)}
	tookOver, restoredAgain := swarm.Cluster{Epoch: second, RestoredFrom: hour(8)}, swarm.Cluster{Epoch: second, RestoredFrom: hour(2)}
	backup := func(stamp swarm.VolumeStamp, at int) swarm.Backup {
		return swarm.Backup{Stamp: stamp, Epoch: stamp.Epoch, Began: hour(at)}
	}
	for _, test := range []struct {
		name    string
		cluster swarm.Cluster
		volume  swarm.VolumeStamp
		backup  swarm.Backup
		want    bool
	}{
		{"the old site finds the new site's backup", oldSite, original, backup(restored, 6), true},
		{"it was made before a takeover", tookOver, original, backup(restored, 6), true},
		{"it was made after a takeover", tookOver, original, backup(restored, 9), true},
		{"the new site finds the old site's backup", newSite, restored, backup(original, 6), true},
		{"the volume has moved since", newSite, restored.Next(hour(7)), backup(original, 6), true},
		{"it was made before the state backup", newSite, restored, backup(original, 1), false},
		{"it was made before the restore", newSite, restored, backup(original, 3), false},
		{"the volume has not been restored yet", newSite, original, backup(original, 6), false},
		{"a second restore from the old site's state", restoredAgain, original, backup(restored, 6), false},
		{"the backup has no stamp", newSite, restored, backup(swarm.VolumeStamp{}, 6), false},
	} {
		if got := Diverged(test.cluster, []swarm.KeptVolume{{Stamp: test.volume}}, test.backup); got != test.want {
			t.Errorf("%s: Diverged = %t, want %t", test.name, got, test.want)
		}
	}
}
