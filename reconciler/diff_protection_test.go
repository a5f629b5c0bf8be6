package reconciler

import (
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestPlanDescribesBackupAndStandbyChanges(t *testing.T) {
	daily := &swarm.BackupPolicy{Volume: "data", Schedule: "@daily"}
	manual := &swarm.StandbyPolicy{Interval: time.Minute}
	automatic := &swarm.StandbyPolicy{Interval: time.Minute, MaxDataLoss: 5 * time.Minute}
	for want, change := range map[string][2]swarm.Service{
		"":                                 {{Backup: daily, Standby: manual}, {Backup: daily, Standby: manual}},
		"volume data gets backups: @daily": {{}, {Backup: daily}},
		"volume data gets only the default backups": {{Backup: daily}, {}},
		"its volumes are NO LONGER backed up":       {{Backup: daily}, {BackupOptOut: swarm.BackupOptOut{All: true}}},
		"continuous backups are turned off; its volumes NO LONGER get a recovery point before a migration": {
			{}, {BackupOptOut: swarm.BackupOptOut{Continuous: true, RecoveryPoints: true}},
		},
		"backup schedule, target changed":                                                              {{Backup: daily}, {Backup: &swarm.BackupPolicy{Volume: "data", Target: "s3"}}},
		"failover to the standby copy is no longer automatic":                                          {{Standby: automatic}, {Standby: manual}},
		"its volumes NO LONGER have a standby copy":                                                    {{Standby: automatic}, {}},
		"standby copy every 1m0s; automatic failover to the standby copy with up to 5m0s of data loss": {{}, {Standby: automatic}},
	} {
		if got := strings.Join(protectionChanges(change[0], change[1]), "; "); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestPlanNamesTheKeyThatLeasesATask(t *testing.T) {
	if got := fields(swarm.TaskSpec{}, swarm.TaskSpec{Leased: true}); got != "x-gitswarm.failover" {
		t.Errorf("got %q", got)
	}
}
