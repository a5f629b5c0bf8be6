package status

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/swarm"
)

// newContinuousEstate is an estate with continuous backups, a recent dump and no window yet.
func newContinuousEstate() *estate {
	e := newEstate()
	e.target()
	e.backup(9 * time.Hour).Offsite = swarm.OffsiteCopy{Target: "s3", Uploaded: noon}
	e.db().Backup.Continuous = 7 * 24 * time.Hour
	return e
}

// window adds a window that covers the period between two ages.
func (e *estate) window(from, until time.Duration) *continuous.Window {
	e.Windows = append(e.Windows, continuous.Window{
		Volume: "shop/data", ID: continuous.NewID(noon.Add(-from), "a"), Target: "s3", Began: noon.Add(-from),
		Bases: []continuous.Base{{End: continuous.Mark{Time: noon.Add(-from)}}}, Uploaded: continuous.Mark{Time: noon.Add(-until)},
	})
	return &e.Windows[len(e.Windows)-1]
}

func (e *estate) gap(ago time.Duration) {
	w := e.window(ago+time.Hour, ago)
	w.Ending, w.Ended, w.Problem = continuous.Gap, noon.Add(-ago), "the slot was lost"
}

func TestConditionsOfContinuousBackups(t *testing.T) {
	const m, h = time.Minute, time.Hour
	failedDrill := swarm.Drill{Began: noon.Add(-2 * h), Ended: noon.Add(-2 * h), Problem: "no such table"}
	for name, tt := range map[string]struct {
		arrange func(*estate)
		code    Code
		text    string
	}{
		"current":             {func(e *estate) { e.window(9*h, 4*m) }, "", ""},
		"lagging":             {func(e *estate) { e.window(9*h, 6*m) }, codeContinuousBehind, "can be restored is 6m old"},
		"slow database clock": {func(e *estate) { e.window(9*h, 6*m).Skews = []continuous.Skew{{Ahead: -5 * m}} }, "", ""},
		"just restarted":      {func(e *estate) { e.window(9*h, h); e.Tasks["shop"][0].Status.Healthy = noon.Add(-m) }, "", ""},
		"not running":         {func(e *estate) { e.window(9*h, h); e.Tasks["shop"][0].Status.State = swarm.TaskFailed }, "", ""},
		"preview":             {func(e *estate) { e.window(9*h, h); e.Stacks[0].Preview = &swarm.Preview{} }, "", ""},
		"rehearsal":           {func(e *estate) { e.window(9*h, h); e.Rehearsal = true }, "", ""},
		"upload fails":        {func(e *estate) { e.window(9*h, m).Problem = "denied" }, codeContinuousFailed, "denied"},
		"no default target":   {func(e *estate) { e.BackupTargets[0].Default = false }, codeContinuousFailed, "no backup target"},
		"first base running":  {func(e *estate) { e.window(10*m, 0).Bases = nil }, "", ""},
		"first base overdue":  {func(e *estate) { e.window(h, 0).Bases = nil }, codeContinuousBehind, "no base backup for 60m"},
		"never begun":         {func(*estate) {}, codeContinuousBehind, "no moment can be restored"},
		"another epoch's":     {func(e *estate) { e.window(9*h, m).Epoch = "other" }, codeContinuousBehind, "no base backup"},
		"open gap":            {func(e *estate) { e.gap(5 * m); e.window(4*m, 0).Bases = nil }, codeContinuousGap, "since 2026-12-21 11:55:00 UTC"},
		"closed gap":          {func(e *estate) { e.gap(25 * h); e.window(23*h, 0) }, codeContinuousGap, "to 2026-12-20 13:00:00 UTC: the slot was lost"},
		"old gap":             {func(e *estate) { e.gap(26 * h); e.window(25*h, 0) }, "", ""},
		"damaged":             {func(e *estate) { e.window(9*h, 0).Damage = "log/1 is missing" }, codeContinuousDamaged, "log/1 is missing"},
		"unlogged tables":     {func(e *estate) { e.window(9*h, 0).Warning = "unlogged: cache" }, codeContinuousPartial, "unlogged: cache"},
		"failed drill":        {func(e *estate) { e.window(9*h, 0).Drill = failedDrill }, codeDrillFailed, "no such table"},
		"a later drill passed": {func(e *estate) {
			e.window(9*h, 3*h).Drill = failedDrill
			e.window(2*h, 0).Drill = swarm.Drill{Began: noon, Ended: noon}
		}, "", ""},
	} {
		e := newContinuousEstate()
		tt.arrange(e)
		got := e.dataProblems()
		if tt.code == "" && len(got) == 0 {
			continue
		}
		if len(got) != 1 || got[0].Code != tt.code || !strings.Contains(got[0].Text, tt.text) || got[0].Action.command == "" {
			t.Errorf("%s: got %+v, want %q with %q and a command", name, got, tt.code, tt.text)
		}
	}
}

func TestAStoppedStackHasNoLag(t *testing.T) {
	e := newContinuousEstate()
	e.window(9*time.Hour, time.Hour).Problem = "the container has ended"
	e.Stacks[0].Stop.At = noon.Add(-time.Hour)
	if got := e.dataProblems(); len(got) > 0 {
		t.Errorf("got %+v", got)
	}
}

func TestAWindowIsTheNewestCopyAndIsOfferedAfterALostNode(t *testing.T) {
	e := newContinuousEstate()
	id := e.window(9*time.Hour, 40*time.Second).ID
	if p := e.ProtectionOf(e.Stacks[0])[0]; p.Newest.ID != id || p.Window.ID != id || p.Backup.Kind != "backup" {
		t.Errorf("got the newest copy %+v, the window %+v and the backup %+v", p.Newest, p.Window, p.Backup)
	}
	e.down(1)
	best := e.lostVolumeProblems()[0].Advice.Options[1]
	if best.Text != "Restore the continuous backup on target s3, which is 40s old" || best.Command != "gitswarm volume restore shop/data "+id {
		t.Errorf("the first option after waiting is %+v", best)
	}
}

func TestAWindowOfAnotherMajorVersionIsNotShownAsRestorable(t *testing.T) {
	e := newContinuousEstate()
	e.window(9*time.Hour, time.Minute).Server.Major = "15"
	for major, want := range map[string]bool{"": true, "15": true, "18": false} {
		e.db().Image.Major = major
		if got := e.ProtectionOf(e.Stacks[0])[0].Window; (got != nil) != want {
			t.Errorf("with version %q: got the window %+v", major, got)
		}
	}
}

func TestPlanSaysWhenContinuousBackupsBeginOrEnd(t *testing.T) {
	stack := func(service string, keep time.Duration) *swarm.Stack {
		return &swarm.Stack{Services: []swarm.Service{{Name: service, Backup: &swarm.BackupPolicy{Volume: "data", Continuous: keep}}}}
	}
	on := stack("db", time.Hour)
	for want, found := range map[string][]swarm.Finding{
		"of volume data begin": ContinuousChanges(nil, on),
		"of volume data end":   ContinuousChanges(on, stack("db", 0)),
		"need a backup target": slices.Concat(ContinuousChanges(on, stack("renamed", time.Minute)), Snapshot{}.ProtectionWarnings(on)),
	} {
		if len(found) != 1 || !strings.Contains(found[0].Text, want) {
			t.Errorf("got %+v, want only %q", found, want)
		}
	}
}

func TestEnvironmentsSpanSourcesButNotPreviews(t *testing.T) {
	s := Snapshot{Sources: []swarm.Source{{ID: "a"}, {ID: "b", Environment: "production"}, {ID: "c", Environment: "staging"}}}
	preview := func(name string) swarm.StackRecord {
		return swarm.StackRecord{Preview: &swarm.Preview{Source: "a", Name: name}}
	}
	groups := [][]swarm.StackRecord{{{Source: "a"}, {Source: "b"}}, {{Source: "c"}}, {preview("pr-1"), preview("pr-1")}, {preview("pr-2")}}
	for i, group := range groups {
		for j, other := range groups {
			if got := s.SameEnvironment(group[0], other[len(other)-1]); got != (i == j) {
				t.Errorf("groups %d and %d: got %t", i, j, got)
			}
		}
	}
}
