package recoverypoint

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

var start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func expect[T comparable](t *testing.T, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func rolledBack() swarm.StackRecord {
	bad := swarm.Rendered{Content: "1.1"}
	return swarm.StackRecord{
		Head: bad, Accepted: bad, Healthy: swarm.Rendered{Content: "1.0"}, Rollout: swarm.Rollout{To: bad, Phase: swarm.PhaseRolledBack},
		History: []swarm.Ended{{To: bad, Phase: swarm.PhaseRolledBack}}, Quarantine: []swarm.Quarantined{{Content: "1.1"}},
	}
}

func TestARollbackWaitsForNoBackup(t *testing.T) {
	restart, retry, manual := rolledBack(), rolledBack(), rolledBack()
	restart.Rollout = swarm.Rollout{To: restart.Healthy, Phase: swarm.PhaseProgressing}
	retry.Quarantine = nil
	manual.Accepted, manual.Healthy, manual.Rollout.Phase = manual.Healthy, manual.Head, swarm.PhaseHealthy
	expect(t, AwaitsBackup(restart), false)
	expect(t, AwaitsBackup(retry), true)
	expect(t, AwaitsBackup(manual), false)
}

func TestRolloutNeedsARecentBackupOfEveryVolume(t *testing.T) {
	at := func(minute time.Duration) time.Time { return start.Add(minute * time.Minute) }
	good := func(volume swarm.VolumeID, began, ended time.Duration) []swarm.Backup {
		return []swarm.Backup{{Volume: volume, Began: at(began), Ended: at(ended)}}
	}
	failed, interrupted := good("s/a", 0, 1), good("s/a", 0, 1)
	failed[0].Problem, interrupted[0].Problem, interrupted[0].Failure = "exit 1", "leader change", swarm.BackupInterrupted
	for name, c := range map[string]struct {
		backups []swarm.Backup
		now     time.Duration
		waits   bool
		start   swarm.VolumeID
	}{
		"began too early": {good("s/a", -1, 1), 2, true, "s/a"},
		"running":         {[]swarm.Backup{{Volume: "s/a", Began: start}}, 1, true, ""},
		"one of two":      {good("s/a", 0, 1), 2, true, "s/b"},
		"slow":            {slices.Concat(good("s/a", 0, 60), good("s/b", 61, 200)), 201, false, ""},
		"expired":         {slices.Concat(good("s/a", 0, 1), good("s/b", 1, 2)), 60, true, "s/a"},
		"failed":          {failed, 2, true, ""},
		"retried":         {failed, 16, true, "s/a"},
		"repaired":        {slices.Concat(failed, good("s/a", 2, 3)), 3, true, "s/b"},
		"interrupted":     {interrupted, 2, true, "s/a"},
	} {
		wait, next := BackupStep([]Point{{Volume: "s/a"}, {Volume: "s/b"}}, c.backups, start, at(c.now))
		if (wait != "") != c.waits || next.Volume != c.start {
			t.Errorf("%s: waits for %q and starts %q", name, wait, next.Volume)
		}
	}
}

func TestARenamedVolumeIsCalledByItsCurrentName(t *testing.T) {
	point := Point{Volume: "shop/former", Name: "store/data", Reason: Migration}
	wait, _ := BackupStep([]Point{point}, nil, start, start)
	for _, text := range []string{point.Describe(), wait, BackupFailed(point, "exit 1")} {
		expect(t, strings.Contains(text, "store/data") && !strings.Contains(text, "former"), true)
	}
}
