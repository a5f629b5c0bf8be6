package status

import (
	"iter"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/swarm"
)

type migrationChanges struct {
	changelog.Reader
	list []*changelog.Change
}

func (m migrationChanges) ChangesUnder(string) iter.Seq[*changelog.Change] {
	return slices.Values(m.list)
}

func atMinute(minute int64) time.Time { return time.Unix(1e9+60*minute, 0) }

// rolledBackMigration has a change c-7 that waited for a backup, migrated at minute 12, and was rolled back.
func rolledBackMigration() Snapshot {
	good, bad := rendered("aaaa"), rendered("bbbb")
	snap := oneStackOf(swarm.StackRecord{
		Head: bad, Accepted: bad, Healthy: good, Quarantine: []swarm.Quarantined{{Content: bad.Content, Why: "web.1 exited 1"}},
		Rollout: swarm.Rollout{ID: 2, From: good, To: bad, Phase: swarm.PhaseRolledBack},
		History: []swarm.Ended{
			{ID: 2, To: bad, Phase: swarm.PhaseRolledBack, Began: atMinute(10), Over: atMinute(13), PreStart: []swarm.PreStartResult{{Step: "web.pre_start[0]"}}},
			{ID: 1, To: good, Phase: swarm.PhaseHealthy},
		},
	})
	snap.Content = func(digest swarm.Digest) (*swarm.Stack, bool) {
		return &swarm.Stack{Services: []swarm.Service{
			{Name: "db", Backup: &swarm.BackupPolicy{Volume: "data", Type: swarm.Postgres}},
			{Name: "web", Spec: digest, Task: swarm.TaskSpec{Mounts: []swarm.Mount{{Kind: swarm.MountVolume, Source: "files"}}}},
			{Name: "web.pre_start[0]", Spec: "step " + digest, PreStart: &swarm.PreStart{Service: "web"}},
		}}, true
	}
	snap.Now, snap.Volumes = atMinute(30), []swarm.KeptVolume{{ID: "shop/data", Node: "n1"}, {ID: "shop/files", Node: "n1"}}
	snap.Backups = []swarm.Backup{{Volume: "shop/data", ID: "b", Node: "n1", Began: atMinute(10), Ended: atMinute(11)}}
	part := &changelog.Part{Stack: "shop", To: bad, FirstRollout: 2, Rollout: 2, Touched: atMinute(12)}
	snap.Changes = migrationChanges{list: []*changelog.Change{{ID: 7, Parts: []*changelog.Part{part}}}}
	return snap
}

// editServices changes the services of every revision.
func editServices(s *Snapshot, edit func([]swarm.Service)) {
	content := s.Content
	s.Content = func(digest swarm.Digest) (*swarm.Stack, bool) {
		stack, found := content(digest)
		edit(stack.Services)
		return stack, found
	}
}

func TestARollbackSaysThatMigratedDataStays(t *testing.T) {
	const restore, none = "gitswarm volume restore shop/data --before c-7", "it has no backup from before"
	follow := func(r *swarm.StackRecord, e swarm.Ended) { r.History = slices.Insert(r.History, 0, e) }
	restored := func(at time.Time, drill bool) []swarm.Restore {
		return []swarm.Restore{{Volume: "shop/data", Phase: swarm.RestoreDone, Since: at, Staging: swarm.Staging{Drill: drill}}}
	}
	for name, tt := range map[string]struct {
		arrange func(*Snapshot, *swarm.StackRecord)
		want    string
	}{
		"automatic": {func(*Snapshot, *swarm.StackRecord) {}, restore},
		"manual": {func(_ *Snapshot, r *swarm.StackRecord) {
			r.History[0].Phase, r.Quarantine[0].Manual = swarm.PhaseHealthy, true
			follow(r, swarm.Ended{ID: 3, To: r.Healthy, Phase: swarm.PhaseHealthy})
		}, restore},
		"retried": {func(_ *Snapshot, r *swarm.StackRecord) {
			again := r.History[0]
			again.ID++
			follow(r, again)
		}, restore},
		"restarted since": {func(_ *Snapshot, r *swarm.StackRecord) {
			follow(r, swarm.Ended{ID: 3, To: r.Healthy, Phase: swarm.PhaseHealthy, Operator: "restart of web"})
		}, restore},
		"the step still runs": {func(s *Snapshot, r *swarm.StackRecord) {
			r.History[0].PreStart = nil
			s.Tasks["shop"] = []swarm.Task{{Service: "shop/web", Spec: "step of bbbb", Status: swarm.TaskStatus{Started: atMinute(12)}}}
		}, restore},
		"drilled":             {func(s *Snapshot, _ *swarm.StackRecord) { s.Restores = restored(atMinute(20), true) }, restore},
		"restored earlier":    {func(s *Snapshot, _ *swarm.StackRecord) { s.Restores = restored(atMinute(5), false) }, restore},
		"backup too late":     {func(s *Snapshot, _ *swarm.StackRecord) { s.Backups[0].Ended = atMinute(14) }, none},
		"restored":            {func(s *Snapshot, _ *swarm.StackRecord) { s.Restores = restored(atMinute(20), false) }, ""},
		"no step ran":         {func(_ *Snapshot, r *swarm.StackRecord) { r.History[0].PreStart = nil }, ""},
		"paused":              {func(_ *Snapshot, r *swarm.StackRecord) { r.History[0].Phase = swarm.PhasePaused }, ""},
		"the rollback failed": {func(_ *Snapshot, r *swarm.StackRecord) { r.History[0].Phase = swarm.PhaseFailed }, restore},
		"the rollback continued after a restore": {func(s *Snapshot, r *swarm.StackRecord) {
			r.History[0].PreStart[0].Ended = atMinute(12)
			resumed := r.History[0]
			resumed.ID, resumed.Over, r.History[0].Phase = 3, atMinute(21), swarm.PhaseFailed
			follow(r, resumed)
			s.Restores = restored(atMinute(20), false)
		}, ""},
		"the rollback copied its own files": {func(s *Snapshot, r *swarm.StackRecord) {
			r.History[0].Phase, r.History[0].PreStart, r.Quarantine[0].Manual = swarm.PhaseHealthy, nil, true
			follow(r, swarm.Ended{ID: 3, To: r.Healthy, Phase: swarm.PhaseHealthy})
			editServices(s, func(services []swarm.Service) {
				services[2] = swarm.Service{Name: "web2", DependsOn: []swarm.Dependency{{Service: "web", Condition: swarm.ServiceCompleted}}}
			})
		}, ""},
		"nothing was pending": {func(_ *Snapshot, r *swarm.StackRecord) {
			r.History[0].PreStart[0].Output = "Running migrations:\n  No migrations to apply.\n"
		}, ""},
		"the step is unchanged": {func(s *Snapshot, _ *swarm.StackRecord) {
			editServices(s, func(services []swarm.Service) { services[2].Spec = "step" })
		}, ""},
		"errors persist after an unchanged step": {func(s *Snapshot, r *swarm.StackRecord) {
			editServices(s, func(services []swarm.Service) { services[2].Spec = "step" })
			r.Rollout.Verifications = []swarm.Verification{{Persists: true}}
		}, restore},
		"errors persist with an unknown database": {func(s *Snapshot, r *swarm.StackRecord) {
			editServices(s, func(services []swarm.Service) {
				services[0].Backup, services[0].Task.Mounts = nil, []swarm.Mount{{Kind: swarm.MountVolume, Source: "data", Target: "/srv"}}
				services[1].DependsOn = []swarm.Dependency{{Service: "db"}}
			})
			r.Rollout.Verifications = []swarm.Verification{{Persists: true}}
		}, restore},
		"fixed": {func(_ *Snapshot, r *swarm.StackRecord) {
			r.Healthy = rendered("cccc")
			follow(r, swarm.Ended{ID: 3, To: r.Healthy, Phase: swarm.PhaseHealthy})
		}, ""},
	} {
		snap := rolledBackMigration()
		tt.arrange(&snap, &snap.Stacks[0])
		var lines []string
		for _, p := range snap.migrationProblems(snap.Stacks[0]) {
			lines = append(lines, p.Text+p.Action.command)
		}
		if len(lines) != min(len(tt.want), 1) || !strings.Contains(strings.Join(lines, ""), tt.want) {
			t.Errorf("%s: got %q, want %q", name, lines, tt.want)
		}
	}
}

func TestAFailedWaitNamesTheRestoreOfMigratedData(t *testing.T) {
	snap := rolledBackMigration()
	outcome, _, _ := snap.JudgeAll(Goal{Stack: "shop"}, Progress{})
	if outcome.Code != CodeFailed || !strings.HasSuffix(outcome.Text, "→ gitswarm volume restore shop/data --before c-7") {
		t.Errorf("got %+v", outcome)
	}
	if !slices.ContainsFunc(New(snap).Problems, func(p Problem) bool { return p.Code == codeDataNotRolledBack && p.Cause != "" }) {
		t.Errorf("the status has no consequence of the rollback: %+v", New(snap).Problems)
	}
}

func TestAWindowRestoresToBeforeTheChangesThatItCovers(t *testing.T) {
	w := continuous.Window{Bases: []continuous.Base{{End: continuous.Mark{Time: atMinute(5)}}}, Uploaded: continuous.Mark{Time: atMinute(10)}}
	covers := func(minute int64) bool {
		return canRestoreBefore(copies.List{{Kind: copies.Window, Window: w, Taken: w.Uploaded.Time, Reachable: true}}, atMinute(minute))
	}
	if covers(4) || !covers(6) || !covers(11) {
		t.Error("an open window covers everything after its first base backup")
	}
	if w.Ended = atMinute(10); !covers(6) || covers(11) {
		t.Error("a window that has ended covers only its period")
	}
}
