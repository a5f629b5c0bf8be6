package volumebackup

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// survivors returns the IDs of the backups that a policy retains, oldest first.
func survivors(policy swarm.BackupPolicy, backups []swarm.Backup) ([]swarm.Backup, string) {
	expired := Expired(policy, backups, backups[len(backups)-1].Ended)
	kept := slices.DeleteFunc(slices.Clone(backups), func(b swarm.Backup) bool { return slices.Contains(expired, b) })
	var ids []string
	for _, b := range kept {
		ids = append(ids, b.ID)
	}
	return kept, strings.Join(ids, " ")
}

func TestPeriodsSurviveContinuousPruning(t *testing.T) {
	policy := swarm.BackupPolicy{Keep: 1, TimeZone: "Asia/Tokyo", Periods: swarm.KeepPeriods{Daily: 2, Weekly: 3, Monthly: 3}}
	var backups []swarm.Backup
	var got string
	for now := at("2026-09-01 00:00"); !now.After(at("2027-01-06 06:00")); now = now.Add(6 * time.Hour) {
		backups, got = survivors(policy, append(backups, swarm.Backup{ID: now.Format("0102T15"), Began: now, Ended: now}))
	}
	// A day in Tokyo ends at 15:00 UTC. December 27 and January 3 are Sundays.
	if want := "1130T12 1227T12 1231T12 0103T12 0105T12 0106T06"; got != want {
		t.Errorf("kept %s, want %s", got, want)
	}
}

func TestRetentionKeepsWhatRecoveryDependsOn(t *testing.T) {
	weekly := swarm.DrillPolicy{Every: 7 * 24 * time.Hour}
	for _, tt := range []struct {
		name    string
		policy  swarm.BackupPolicy
		backups string // oldest first: good, passed or failed a drill, off-site, deleted from the target, corrupt
		want    string
	}{
		{"last that passed a drill", swarm.BackupPolicy{Keep: 1}, "ppgfg", "b d e"},
		{"manual drill that passed", swarm.BackupPolicy{Keep: 1}, "pgg", "c"},
		{"last scheduled drill", swarm.BackupPolicy{Keep: 1, Verify: weekly}, "ppgg", "b d"},
		{"failed drills evict nothing and are bounded", swarm.BackupPolicy{Keep: 2}, "gggffff", "b c f g"},
		{"newest off-site copy", swarm.BackupPolicy{Keep: 1}, "oogg", "b d"},
		{"backup without a copy does not count", swarm.BackupPolicy{Keep: 1}, "ggdd", "b d"},
		{"corrupt backups evict nothing and are bounded", swarm.BackupPolicy{Keep: 2}, "gggccc", "b c e f"},
		{"corrupt backup stays for a repair", swarm.BackupPolicy{Keep: 2}, "ggcg", "b c d"},
	} {
		var backups []swarm.Backup
		for i, kind := range tt.backups {
			now := at("2026-12-01 03:00").AddDate(0, 0, i)
			b := swarm.Backup{ID: string(rune('a' + i)), Began: now, Ended: now}
			switch kind {
			case 'p':
				b.Drill = swarm.Drill{Began: now, Ended: now}
			case 'f':
				b.Drill = swarm.Drill{Began: now, Ended: now, Problem: "corrupt"}
			case 'o':
				b.Offsite = swarm.OffsiteCopy{Target: "s3", Uploaded: now}
			case 'c':
				b.Failure, b.Problem = swarm.BackupCorrupt, "corrupt"
			case 'd':
				b.Offsite = swarm.OffsiteCopy{Target: "s3"}
			}
			backups = append(backups, b)
		}
		if _, got := survivors(tt.policy, backups); got != tt.want {
			t.Errorf("%s: kept %s, want %s", tt.name, got, tt.want)
		}
	}
}
