package backup_test

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/gitsync/compose/backup"
	"github.com/gitswarm/gitswarm/swarm"
)

var data = swarm.Mount{Kind: swarm.MountVolume, Source: "data", Target: "/data"}

func read(keys map[string]any, mounts ...swarm.Mount) (*swarm.BackupPolicy, []string) {
	var problems []string
	policy, _ := backup.Read(keys, mounts, func(key, format string, args ...any) {
		problems = append(problems, strings.TrimSpace(key+" "+fmt.Sprintf(format, args...)))
	})
	return policy, problems
}

func TestParsesBackupPolicy(t *testing.T) {
	for _, tt := range []struct {
		keys map[string]any
		want swarm.BackupPolicy
	}{
		{map[string]any{"command": "pg_dump -U app 'my shop'"},
			swarm.BackupPolicy{Volume: "data", Command: []string{"pg_dump", "-U", "app", "my shop"}, Keep: 7}},
		{map[string]any{"command": []any{"sh", "-c", "mysqldump app | gzip"}, "keep": "30d", "schedule": "15 3 * * *", "time_zone": "Europe/Berlin", "restore": "psql -U app shop"},
			swarm.BackupPolicy{Volume: "data", Command: []string{"sh", "-c", "mysqldump app | gzip"}, Restore: []string{"psql", "-U", "app", "shop"},
				Schedule: "15 3 * * *", TimeZone: "Europe/Berlin", KeepFor: 30 * 24 * time.Hour}},
		{map[string]any{"schedule": "@daily"}, swarm.BackupPolicy{Volume: "data", Schedule: "@daily", Keep: 7}},
		{map[string]any{"command": "dump", "keep": 3, "volume": "data"}, swarm.BackupPolicy{Volume: "data", Command: []string{"dump"}, Keep: 3}},
		{map[string]any{"type": "valkey", "time_zone": "UTC", "timeout": "2h", "target": "s3", "verify": "weekly"},
			swarm.BackupPolicy{Volume: "data", Type: swarm.Redis, Schedule: "@daily", TimeZone: "UTC", Keep: 7, Timeout: 2 * time.Hour, Target: "s3",
				Verify: swarm.DrillPolicy{Every: 7 * 24 * time.Hour}}},
		{map[string]any{"type": "postgres", "schedule": "@hourly", "verify": map[string]any{"every": "12h", "query": "SELECT 1"}},
			swarm.BackupPolicy{Volume: "data", Type: swarm.Postgres, Schedule: "@hourly", Keep: 7, Verify: swarm.DrillPolicy{Every: 12 * time.Hour, Query: "SELECT 1"}}},
		{map[string]any{"timeout": "1d", "verify": "14d"},
			swarm.BackupPolicy{Volume: "data", Keep: 7, Timeout: 24 * time.Hour, Verify: swarm.DrillPolicy{Every: 14 * 24 * time.Hour}}},
		{map[string]any{"command": "dump", "verify": false},
			swarm.BackupPolicy{Volume: "data", Command: []string{"dump"}, Keep: 7, Verify: swarm.DrillPolicy{Automatic: new(false)}}},
		{map[string]any{"verify": true}, swarm.BackupPolicy{Volume: "data", Keep: 7, Verify: swarm.DrillPolicy{Automatic: new(true)}}},
		{map[string]any{"incremental": true, "keep": map[string]any{"daily": 7, "monthly": "6"}},
			swarm.BackupPolicy{Volume: "data", Incremental: true, Keep: 1, Periods: swarm.KeepPeriods{Daily: 7, Monthly: 6}}},
	} {
		if got, problems := read(tt.keys, data); !reflect.DeepEqual(*got, tt.want) || len(problems) > 0 {
			t.Errorf("%v: got %+v, problems %q", tt.keys, *got, problems)
		}
	}
}

func TestRejectsInvalidBackupPolicy(t *testing.T) {
	more := swarm.Mount{Kind: swarm.MountVolume, Source: "more"}
	for want, tt := range map[string]struct {
		keys   map[string]any
		mounts []swarm.Mount
	}{
		"restore requires command:":      {map[string]any{"restore": "psql"}, []swarm.Mount{data}},
		"has no writable volume":         {map[string]any{"command": "x"}, nil},
		"writes to several volumes":      {map[string]any{"command": "x"}, []swarm.Mount{data, more}},
		`volume the service does not`:    {map[string]any{"command": "x", "volume": "other"}, []swarm.Mount{data}},
		"schedule schedule \"at night\"": {map[string]any{"command": "x", "schedule": "at night"}, []swarm.Mount{data}},
		"Mars/Olympus":                   {map[string]any{"command": "x", "time_zone": "Mars/Olympus"}, []swarm.Mount{data}},
		`keep "0"`:                       {map[string]any{"command": "x", "keep": 0}, []swarm.Mount{data}},
		"command is not run by a shell":  {map[string]any{"command": "dump | gzip"}, []swarm.Mount{data}},
		"command must be a string":       {map[string]any{"command": map[string]any{}}, []swarm.Mount{data}},

		"type unknown database type":     {map[string]any{"type": "oracle"}, []swarm.Mount{data}},
		"command conflicts with type":    {map[string]any{"type": "mysql", "command": "x"}, []swarm.Mount{data}},
		`timeout "30" is not a duration`: {map[string]any{"timeout": 30}, []swarm.Mount{data}},
		"keep retains no backups":        {map[string]any{"keep": map[string]any{"daily": 0}}, []swarm.Mount{data}},
		`keep.weekly "-1"`:               {map[string]any{"keep": map[string]any{"weekly": -1}}, []swarm.Mount{data}},
		"target must be the name":        {map[string]any{"target": "s3://bucket"}, []swarm.Mount{data}},
		"use none to keep":               {map[string]any{"target": false}, []swarm.Mount{data}},
		"incremental applies only":       {map[string]any{"type": "redis", "incremental": true}, []swarm.Mount{data}},
		"incremental requires a backup":  {map[string]any{"target": "none", "incremental": true}, []swarm.Mount{data}},
		`verify "often"`:                 {map[string]any{"verify": "often"}, []swarm.Mount{data}},
		"verify requires restore:":       {map[string]any{"command": "x", "verify": "daily"}, []swarm.Mount{data}},
		"verify.query requires type:":    {map[string]any{"verify": map[string]any{"query": "x"}}, []swarm.Mount{data}},
		"verify.query conflicts with":    {map[string]any{"type": "redis", "verify": map[string]any{"query": "x", "command": "y"}}, []swarm.Mount{data}},
	} {
		if _, problems := read(tt.keys, tt.mounts...); !slices.ContainsFunc(problems, func(s string) bool { return strings.HasPrefix(s, want) || strings.Contains(s, want) }) {
			t.Errorf("%v: got %q, want a message containing %q", tt.keys, problems, want)
		}
	}
}

func TestFailoverCanBeTurnedOff(t *testing.T) {
	for _, standby := range []bool{false, true} {
		policy := backup.ReadStandby(map[string]any{"standby": standby, "failover": false}, func(key, format string, _ ...any) {
			t.Errorf("%s: %s", key, format)
		})
		if (policy != nil) != standby || standby && policy.MaxDataLoss != 0 {
			t.Errorf("standby %v: got %+v", standby, policy)
		}
	}
}

func TestTurningDefaultsOffNeedsNoVolumeAndDeclaresNoPolicy(t *testing.T) {
	for want, value := range map[swarm.BackupOptOut]any{
		{}:                                       true,
		{All: true}:                              false,
		{RecoveryPoints: true}:                   map[string]any{"before_migrations": false},
		{Continuous: true, RecoveryPoints: true}: map[string]any{"before_migrations": "false", "continuous": false},
	} {
		policy, got := backup.Read(value, nil, func(key, format string, _ ...any) { t.Errorf("%v: %s: %s", value, key, format) })
		if policy != nil || got != want {
			t.Errorf("%v: got %+v and %+v", value, policy, got)
		}
	}
}
