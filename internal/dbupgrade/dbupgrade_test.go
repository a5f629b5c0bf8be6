package dbupgrade

import (
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

var (
	noon   = time.Date(2027, 1, 8, 12, 0, 0, 0, time.UTC)
	first  = swarm.VolumeStamp{UID: "u", Generation: 1}
	second = swarm.VolumeStamp{UID: "u", Generation: 2}
)

// state has one volume. Its node has reported the first generation.
type state struct {
	postgres string
	stamp    swarm.VolumeStamp
	restores []swarm.Restore
}

func (s state) CopiesOf(id swarm.VolumeID) []swarm.KeptVolume {
	if s.stamp.UID == "" {
		s.stamp = first
	}
	return []swarm.KeptVolume{{ID: id, Node: "n1", Stamp: s.stamp}}
}
func (s state) RestoresOf(swarm.VolumeID) []swarm.Restore   { return s.restores }
func (s state) VolumeName(id swarm.VolumeID) swarm.VolumeID { return id }
func (s state) Node(swarm.NodeID) (node swarm.Node, _ bool) {
	node.Description.Volumes = &swarm.VolumeReport{Copies: []swarm.VolumeCopy{{ID: "shop/data", Stamp: first, Postgres: s.postgres}}}
	return node, true
}

func postgres(major, target string, changes ...func(*swarm.Service)) *swarm.Stack {
	s := swarm.Service{Name: "db", Replicas: 1, Image: swarm.ImageFacts{Database: swarm.Postgres, Major: major, DataDir: home + "/data"}}
	s.Task.Image, s.Task.Mounts = "postgres:"+major, []swarm.Mount{{Kind: swarm.MountVolume, Source: "data", Target: target}}
	if major == "18" {
		s.Image.DataDir = home + "/18/docker"
	}
	for _, change := range changes {
		change(&s)
	}
	return &swarm.Stack{Name: "shop", Services: []swarm.Service{s}}
}

func withoutDataDir(s *swarm.Service) { s.Image.DataDir = "" }

func withoutFacts(s *swarm.Service) { s.Image = swarm.ImageFacts{} }

func upgrade(phase swarm.RestorePhase, failure swarm.RestoreFailure) swarm.Restore {
	return swarm.Restore{ID: "1", Phase: phase, Since: noon, After: second, Problem: "no room", Staging: swarm.Staging{
		Began: noon, UpgradeFrom: "15", UpgradeTo: "18", Image: "postgres:15", Failure: failure,
	}}
}

func TestServiceIsJudgedByItsData(t *testing.T) {
	const unknown Verdict = -1
	v15, v18, stored := postgres("15", home+"/data"), postgres("18", home), postgres("15", home+"/data", withoutFacts)
	old, upgraded := state{postgres: "15 .\n"}, []swarm.Restore{upgrade(swarm.RestoreDone, "")}
	undone := []swarm.Restore{{Phase: swarm.RestoreResuming, After: second, Staging: swarm.Staging{Undo: "1"}}}
	restored := append(upgraded, swarm.Restore{ID: "2", Phase: swarm.RestoreDone})
	sealed := func(s *swarm.Service) { s.Task.Env = map[string]string{"PGDATA": "(encrypted)"} }
	for name, tc := range map[string]struct {
		state         state
		healthy, next *swarm.Stack
		want          Verdict
		why           string
	}{
		"same version":         {old, v15, v15, Fits, ""},
		"newer image":          {old, v15, v18, Converts, ""},
		"stored without facts": {old, stored, postgres("16", home+"/data"), Converts, ""},
		"unchanged stored":     {old, stored, stored, unknown, ""},
		"empty volume":         {state{}, v15, v18, unknown, ""},
		"replicated":           {old, v15, postgres("18", home, func(s *swarm.Service) { s.Replicas = 3 }), unknown, ""},
		"image without PGDATA": {old, v15, postgres("18", home, withoutDataDir), unknown, ""},
		"other volume":         {old, v15, postgres("18", "/backups"), unknown, ""},
		"old mount path":       {old, v15, postgres("18", home+"/data"), Refused, "`data:/var/lib/postgresql`"},
		"only the path":        {old, v15, postgres("15", home), Refused, "would start empty"},
		"secret PGDATA":        {state{postgres: "15 pgdata\n"}, v15, postgres("15", home+"/data", sealed), Fits, ""},
		"two directories":      {state{postgres: "14 a\n15 b\n"}, v15, v18, Refused, "other data"},
		"undone":               {old, v18, v18, Refused, "Deploy version 15 first"},
		"revert":               {state{postgres: "18 18/docker\n", restores: upgraded}, v18, v15, TooNew, "volume undo shop/data` before 2027-01-09 12:00"},
		"rollback to stored":   {state{postgres: "18 18/docker\n", restores: upgraded}, v18, stored, TooNew, "again. An undo LOSES"},
		"revert and restore":   {state{postgres: "18 18/docker\n", restores: restored}, v18, v15, TooNew, "volume undo shop/data 1` before"},
		"late revert":          {state{postgres: "18 18/docker\n"}, v18, v15, TooNew, "older dump"},
		"new before a report":  {state{"15 .\n", second, upgraded}, v15, v18, Fits, ""},
		"old before a report":  {state{"15 .\n", second, upgraded}, stored, stored, Unreported, ""},
		"undo before a report": {state{"18 18/docker\n", second, undone}, v18, v18, Unreported, ""},
	} {
		judge := Judge{State: tc.state, Stack: "shop", Healthy: tc.healthy, Env: func(swarm.TaskSpec) map[string]string {
			return map[string]string{"PGDATA": home + "/data/pgdata"}
		}}
		got := append(judge.Findings(tc.next), Finding{Verdict: unknown})[0]
		if got.Verdict != tc.want || !strings.Contains(got.Why, tc.why) || got.Verdict == Converts && got.Old.Task.Image != "postgres:15" {
			t.Errorf("%s: got verdict %d (%s), want %d (%s)", name, got.Verdict, got.Why, tc.want, tc.why)
		}
	}
}

func TestOnlyAnInterruptedUpgradeIsRepeated(t *testing.T) {
	earlier, later := noon.Add(-time.Minute), noon.Add(time.Minute)
	for _, tc := range []struct {
		restore swarm.Restore
		began   time.Time
		want    string
	}{
		{upgrade(swarm.RestoreFailed, ""), earlier, "the upgrade from PostgreSQL 15 to 18 failed: no room"},
		{upgrade(swarm.RestoreDone, ""), earlier, "the upgrade from PostgreSQL 15 to 18 was undone"},
		{upgrade(swarm.RestoreFailed, swarm.RestoreInterrupted), earlier, ""},
		{upgrade(swarm.RestoreFailed, ""), later, ""},
	} {
		if got := Failure(Finding{Verdict: Converts, To: "18"}, []swarm.Restore{tc.restore}, tc.began); got != tc.want {
			t.Errorf("got %q, want %q", got, tc.want)
		}
	}
}

func TestUndoStopsEachRolloutThatBeganBeforeIt(t *testing.T) {
	upgraded, undoneAt := upgrade(swarm.RestoreDone, ""), noon.Add(time.Hour)
	for name, tc := range map[string]struct {
		verdict Verdict
		aside   string
		began   time.Time
		stops   bool
	}{
		"automatic retry before the undo": {Converts, "1", noon.Add(time.Minute), true},
		"before the node reports":         {Unreported, "1", noon.Add(time.Minute), true},
		"undo of a later restore":         {Unreported, "2", noon.Add(-time.Minute), false},
		"undo of an undo":                 {Fits, "2", noon.Add(-time.Minute), false},
		"retry after the undo":            {Converts, "1", undoneAt.Add(time.Minute), false},
	} {
		undo := swarm.Restore{ID: "3", Phase: swarm.RestoreDone, Since: undoneAt, Staging: swarm.Staging{Undo: tc.aside}}
		got := Failure(Finding{Verdict: tc.verdict, To: "18"}, []swarm.Restore{upgraded, undo}, tc.began)
		if (got != "") != tc.stops {
			t.Errorf("%s: got failure %q", name, got)
		}
	}
}

func TestImagesDeclareTheirReleaseSeries(t *testing.T) {
	for env, want := range map[string]string{
		"PG_MAJOR=18 PGDATA=/d":                     "postgres 18 /d",
		"PG_MAJOR=16":                               "  ",
		"MARIADB_VERSION=1:11.4.2+maria~ubu2404":    "mariadb 11.4 ",
		"MYSQL_MAJOR=8.4 MYSQL_VERSION=8.4.3-1.el9": "mysql 8.4 ",
		"MONGO_VERSION=7.0.14":                      "mongodb 7.0 ",
		"VALKEY_VERSION=8.1.0":                      "redis 8 ",

		"PGDATA=/home/postgres/pgdata/data PATH=/usr/lib/postgresql/17/bin:/bin":        "postgres 17 /home/postgres/pgdata/data",
		"PGDATA=/home/postgres/pgdata/pgroot/data PATH=/usr/lib/postgresql/17/bin:/bin": "  ",
		"BITNAMI_APP_NAME=postgresql APP_VERSION=15.6.0":                                "postgres 15 ",
		"BITNAMI_APP_NAME=pgbouncer APP_VERSION=1.24.0":                                 "  ",
	} {
		if kind, major, dir := Declared(strings.Fields(env)); string(kind)+" "+major+" "+dir != want {
			t.Errorf("%s: got %q, %q and %q, want %q", env, kind, major, dir, want)
		}
	}
}

func TestOtherDatabasesAreOnlyNamed(t *testing.T) {
	mysql := func(tag, major string) *swarm.Stack {
		return postgres(major, "/var/lib/mysql", func(s *swarm.Service) { s.Task.Image, s.Image.Database = "mysql:"+tag, swarm.MySQL })
	}
	replicated := func(s *swarm.Service) { s.Quorum = "db" }
	for i, tc := range []struct {
		running, next *swarm.Stack
		want          int
	}{
		{mysql("8.0", "8.0"), mysql("8.4", "8.4"), 1},
		{mysql("8.4.1", "8.4"), mysql("8.4.2", "8.4"), 0},
		{mysql("8.0.1", ""), mysql("8.4", "8.4"), 1},
		{mysql("8", ""), mysql("8.4", "8.4"), 0},
		{mysql("lts", ""), mysql("9", "9.1"), 0},
		{nil, mysql("9", "9.1"), 0},
		{postgres("15", home), postgres("18", home), 0},
		{postgres("15", home, withoutDataDir), postgres("18", home, withoutDataDir), 1},
		{postgres("15", home, replicated), postgres("18", home, replicated), 1},
	} {
		if got := Unconverted(tc.running, tc.next); len(got) != tc.want {
			t.Errorf("case %d: got %d changes, want %d", i, len(got), tc.want)
		}
	}
}

func TestDowntimeComesFromADrillOrTheSize(t *testing.T) {
	drilled := []swarm.Backup{{Drill: swarm.Drill{Began: noon, Ended: noon.Add(10 * time.Minute)}}, {}}
	if got, ok := Downtime(0, drilled); !ok || got != 10*time.Minute+fixedDowntime {
		t.Errorf("with a drill: got %s", got)
	}
	if got, ok := Downtime(600*loadRate, drilled[1:]); ok || got != 10*time.Minute+fixedDowntime {
		t.Errorf("without one: got %s", got)
	}
}
