package backup_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/gitsync/compose/backup"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestParsesContinuous(t *testing.T) {
	const day, refused = 24 * time.Hour, -1
	for value, want := range map[any]time.Duration{
		true: 7 * day, "yes": 7 * day, false: 0, "14d": 14 * day, "12h": 12 * time.Hour, "6m": refused, "90m": refused, 7: refused, "always": refused,
	} {
		policy, problems := read(map[string]any{"type": "postgres", "continuous": value, "before_migrations": true}, data)
		if policy.Continuous != max(want, 0) || !policy.BeforeMigrations || (len(problems) == 1) != (want == refused) {
			t.Errorf("%v: got %+v and problems %q", value, policy, problems)
		}
	}
}

func TestContinuousNeedsOnePostgreSQLServerAndATarget(t *testing.T) {
	for _, test := range []struct {
		change func(*swarm.Service)
		want   string
	}{
		{func(*swarm.Service) {}, ""},
		{func(s *swarm.Service) { s.Replicas, s.Backup.Continuous = 3, 0 }, ""},
		{func(s *swarm.Service) { s.Replicas = 2 }, "single server"},
		{func(s *swarm.Service) { s.Quorum = "db" }, "single server"},
		{func(s *swarm.Service) { s.LeaderLock, s.Backup.Type = "leader", "" }, "Patroni"},
		{func(s *swarm.Service) { s.Schedule.Line = "@daily" }, "not a job"},
		{func(s *swarm.Service) { s.Backup.Type = swarm.MySQL }, "requires type: postgres"},
		{func(s *swarm.Service) { s.Backup.Type, s.Task.Image = "", "postgres:18" }, ""},
		{func(s *swarm.Service) { s.Backup.Type, s.Task.Image = "", "shop:1" }, "requires type: postgres"},
		{func(s *swarm.Service) { s.Backup.Target = swarm.NoBackupTarget }, "remove target: none"},
	} {
		db := swarm.Service{Replicas: 1, Backup: &swarm.BackupPolicy{Type: swarm.Postgres, Continuous: time.Hour}}
		test.change(&db)
		got := ""
		backup.CheckContinuous([]swarm.Service{db}, func(_, _, format string, args ...any) { got = fmt.Sprintf(format, args...) })
		if !strings.Contains(got, test.want) || test.want == "" && got != "" {
			t.Errorf("got %q, want %q", got, test.want)
		}
	}
}
