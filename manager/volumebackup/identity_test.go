package volumebackup

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/swarm"
)

func hour(n int) time.Time { return time.Date(2026, 3, 1, n, 0, 0, 0, time.UTC) }

// backupsAt returns a successful backup for each of the given hours, named after that hour. The
// first argument is the hour at which the volume started empty. If it is negative, the backups have
// no stamp, like those of an older build.
func backupsAt(created int, hours ...int) (backups []swarm.Backup) {
	for _, n := range hours {
		b := swarm.Backup{Volume: "shop/data", ID: fmt.Sprint(n), Node: "n2", Began: hour(n), Ended: hour(n)}
		if created >= 0 {
			b.Stamp = swarm.VolumeStamp{UID: fmt.Sprint("uid", created), Generation: 1, Created: hour(created)}
		}
		backups = append(backups, b)
	}
	return backups
}

func volumeSince(created int) []swarm.KeptVolume {
	return []swarm.KeptVolume{{ID: "shop/data", Node: "n1", Created: hour(created), Stamp: backupsAt(created, 0)[0].Stamp}}
}

func TestRetentionIsPerVolumeIdentity(t *testing.T) {
	for _, c := range []struct {
		name    string
		policy  swarm.BackupPolicy
		backups []swarm.Backup
		created int
		want    string
	}{
		{"by count", swarm.BackupPolicy{Keep: 2}, append(backupsAt(0, 1, 2), backupsAt(3, 4, 5, 6)...), 3, "[4]"},
		{"by age", swarm.BackupPolicy{KeepFor: time.Hour}, append(backupsAt(0, 2), backupsAt(3, 4, 9)...), 3, "[4]"},
		{"released before the upgrade", swarm.BackupPolicy{Keep: 1}, backupsAt(-1, 2, 4, 5), 3, "[4]"},
		{"an upgrade starts no series", swarm.BackupPolicy{Keep: 1}, append(backupsAt(-1, 1, 2), backupsAt(0, 4)...), 0, "[2 1]"},
	} {
		var ids []string
		for _, b := range expiredBySeries(c.policy, c.backups, volumeSince(c.created), hour(10)) {
			ids = append(ids, b.ID)
		}
		if got := fmt.Sprint(ids); got != c.want {
			t.Errorf("%s: expired %s, want %s", c.name, got, c.want)
		}
	}
}

func TestDefaultBackupSkipsEmptyVolume(t *testing.T) {
	released := append(backupsAt(0, 1, 2), backupsAt(3, 4)...)
	for _, c := range []struct {
		name       string
		backups    []swarm.Backup
		now        int
		unreadable string
		want, err  string
	}{
		{"one identity", backupsAt(0, 1, 2), 100, "", "2", ""},
		{"soon after a release", released, 5, "", "2", ""},
		{"released twice", append(released[:3:3], backupsAt(5, 6)...), 7, "", "2", ""},
		{"long after a release", released, 100, "", "", "--backup 2 to restore its data from before that date, or --backup 4"},
		{"the earlier data is on a node that is down", released, 5, "1 2", "", "nodes that are down"},
		{"the earlier data was restored", append(released[:3:3], backupsAt(0, 6)...), 100, "", "6", ""},
	} {
		state := copies.State{Nodes: []swarm.Node{{ID: "n2", State: swarm.NodeReady}}, Backups: slices.Clone(c.backups)}
		for i, b := range state.Backups {
			if strings.Contains(c.unreadable, b.ID) {
				state.Backups[i].Node = "removed"
			}
		}
		got, err := copies.Of("shop/data", state).ForBackup(hour(c.now))
		if c.err == "" && (err != nil || got.ID != c.want) || c.err != "" && (err == nil || !strings.Contains(err.Error(), c.err)) {
			t.Errorf("%s: got backup %s, err = %v", c.name, got.ID, err)
		}
	}
}

func TestRestoreTakesBackupIdentity(t *testing.T) {
	var r swarm.Restore
	from, empty := backupsAt(0, 1)[0], volumeSince(3)
	empty[0].Stamp.Generation = 4
	stampRestore(&r, from, empty)
	if after := r.After.Next(hour(5)); after.UID != from.Stamp.UID || !after.Supersedes(empty[0].Stamp) || r.Before != empty[0].Stamp {
		t.Errorf("unexpected stamps: %+v", r)
	}
}
