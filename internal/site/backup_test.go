package site

import (
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

var noon = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

func TestBackupIsDueOnScheduleAfterChangesAndAfterFailures(t *testing.T) {
	good := swarm.StateBackup{Taken: noon, Attempted: noon, Covers: "a"}
	failed := swarm.StateBackup{Taken: noon.Add(-time.Minute), Attempted: noon, Covers: "a", Problem: "refused"}
	outage := failed
	outage.Taken = noon.Add(-24 * time.Hour)
	for name, c := range map[string]struct {
		interval time.Duration
		last     swarm.StateBackup
		digest   swarm.Digest
		after    time.Duration
	}{
		"unchanged":     {0, good, "a", time.Hour},
		"own interval":  {10 * time.Second, good, "a", 10 * time.Second},
		"changed":       {0, good, "b", 30 * time.Second},
		"first failure": {0, failed, "a", 30 * time.Second},
		"long outage":   {0, outage, "b", 5 * time.Minute},
	} {
		target := swarm.BackupTarget{StateInterval: c.interval}
		if due(target, c.last, c.digest, noon.Add(c.after-time.Second)) || !due(target, c.last, c.digest, noon.Add(c.after)) {
			t.Errorf("%s: the backup is not due exactly after %s", name, c.after)
		}
	}
	if !due(swarm.BackupTarget{}, swarm.StateBackup{}, "a", noon) {
		t.Error("a new target is not backed up at once")
	}
}

func TestRetentionKeepsAMonthAndIgnoresForeignObjects(t *testing.T) {
	foreign := State{Taken: noon.Add(-time.Hour), Cluster: "earlier"}
	var future, states []State
	for i := range 100 {
		future = append(future, State{Taken: noon.AddDate(1, 0, -i), Cluster: "c1"})
	}
	var newest State
	for at := noon; at.Before(noon.AddDate(0, 0, 40)); at = at.Add(10 * time.Minute) {
		newest = State{Taken: at, Cluster: "c1"}
		states = slices.Insert(states, 0, newest)
		for _, old := range expired(slices.Concat(future, states, []State{foreign}), newest) {
			at := slices.Index(states, old)
			if at < keepLast {
				t.Fatalf("%+v expired, with %+v as the newest backup", old, newest)
			}
			states = slices.Delete(states, at, at+1)
		}
	}
	if len(states) > keepLast+keepHourly+keepDaily {
		t.Errorf("%d backups are kept", len(states))
	}
	for _, c := range []struct {
		period time.Duration
		count  int
	}{{time.Hour, keepHourly}, {24 * time.Hour, keepDaily}} {
		for i := range c.count {
			start := newest.Taken.Truncate(c.period).Add(-time.Duration(i) * c.period)
			if !slices.ContainsFunc(states, func(s State) bool { return s.Taken.Truncate(c.period).Equal(start) }) {
				t.Errorf("no backup is kept for the %s from %s", c.period, start)
			}
		}
	}
}

func TestStoringVariablesCountsAsAChangeOfTheState(t *testing.T) {
	dir := t.TempDir()
	keyring, err := seal.Create(filepath.Join(dir, "keys"))
	must(t, err)
	state := openManager(t, dir, keyring, "m1").Store
	before := digestOf(state.View())
	_, err = state.Propose(t.Context(), store.Command{PutVariables: &store.PutVariables{Stack: "shop", Content: "sha256:a"}})
	must(t, err)
	if digestOf(state.View()) == before {
		t.Error("no backup would be due")
	}
}
