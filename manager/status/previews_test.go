package status

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// A failed preview does not affect the status page or the outcome of waiting for all stacks.
func TestFailedPreviewDoesNotAffectClusterHealth(t *testing.T) {
	failed := swarm.Rollout{ID: 1, Phase: swarm.PhaseFailed, Why: "web.1 exited 1"}
	snap := Snapshot{Stacks: []swarm.StackRecord{{Name: "pr-42-shop", Rollout: failed, Preview: &swarm.Preview{Name: "pr-42", Source: "main"}}}}
	page := New(snap)
	if len(page.Previews) != 1 || page.Previews[0].Preview.Name != "pr-42" || len(page.Stacks) != 0 || page.Healthy.Of != 0 || len(page.Problems) != 0 {
		t.Errorf("got status %+v, want one preview and no problems", page)
	}
	if outcome, _, _ := snap.JudgeAll(Goal{}, Progress{}); outcome.Code == CodeFailed {
		t.Errorf("wait for all stacks = %+v, want no failure", outcome)
	}
	if outcome, _, _ := snap.JudgeAll(Goal{Stacks: []swarm.StackName{"pr-42-shop"}}, Progress{}); outcome.Code != CodeFailed {
		t.Errorf("wait for the preview = %+v, want a failure", outcome)
	}
	snap.Stacks[0].Preview = nil
	if page := New(snap); len(page.Problems) == 0 {
		t.Error("no problem reported for the same failure in a production stack")
	}
}

// An idle preview has no replicas, but it is reported as idle rather than down.
func TestIdlePreviewIsHealthy(t *testing.T) {
	head := swarm.Rendered{Revision: "main@sha1:1", Content: "1"}
	record := swarm.StackRecord{
		Name: "pr-42-shop", Head: head, Accepted: head, Healthy: head, Rollout: swarm.Rollout{ID: 1, To: head, Phase: swarm.PhaseHealthy},
		Preview: &swarm.Preview{Name: "pr-42", Source: "main", Idle: time.Unix(1, 0)},
	}
	snap := Snapshot{Stacks: []swarm.StackRecord{record}, Content: func(swarm.Digest) (*swarm.Stack, bool) {
		return &swarm.Stack{Services: []swarm.Service{{Name: "web", Mode: swarm.Replicated, Replicas: 1}}}, true
	}}
	if view := New(snap).Previews[0]; view.Runtime != RuntimeIdle || view.Replicas.Of != 0 || view.Preview.Idle == nil {
		t.Errorf("got preview %+v, want it idle", view)
	}
	if change := snap.NewsOf(record, time.Time{}); change != (News{}) {
		t.Errorf("unexpected event %+v", change)
	}
	goal := Goal{Stacks: []swarm.StackName{"pr-42-shop"}, Accepted: true}
	if outcome, _, done := snap.JudgeAll(goal, Progress{}); !done || outcome.Code != CodeHealthy {
		t.Errorf("wait = %+v, want healthy", outcome)
	}
}

func TestOnlyAFailedMaskOfPreviewDataIsAProblemOfProduction(t *testing.T) {
	head := swarm.Rendered{Revision: "main@sha1:1", Content: "1"}
	record := swarm.StackRecord{Name: "shop", Head: head, Accepted: head, Healthy: head, Rollout: swarm.Rollout{ID: 1, To: head, Phase: swarm.PhaseHealthy}}
	preview := record
	preview.Name, preview.Preview = "pr-42-shop", &swarm.Preview{Name: "pr-42", Source: "main"}
	snap := Snapshot{Stacks: []swarm.StackRecord{preview, record}, Content: func(swarm.Digest) (*swarm.Stack, bool) {
		return &swarm.Stack{Services: []swarm.Service{{Name: "db", Mode: swarm.Replicated, Backup: &swarm.BackupPolicy{Volume: "data"}}}}, true
	}}
	before := New(snap)
	seed := swarm.Restore{Volume: "shop/data", Service: "shop/db", Backup: "b", Staging: swarm.Staging{Drill: true, Seed: "s"}}
	fill := swarm.Restore{Volume: "pr-42-shop/data", Service: "pr-42-shop/db", Backup: "b", Staging: swarm.Staging{Source: "shop/data", Seed: "s"}}
	for _, phase := range []swarm.RestorePhase{swarm.RestoreFailed, swarm.RestoreLoading} {
		seed.Phase, fill.Phase = phase, phase
		snap.Restores = []swarm.Restore{fill, seed}
		if got := New(snap).Problems; len(got) != len(before.Problems) {
			t.Errorf("restores in phase %s cause the problems %+v", phase, got)
		}
	}
	if step := RestoreOf(snap, seed).Step; !strings.HasPrefix(step, "preparing a seed") {
		t.Errorf("the drill's step is %q", step)
	}

	snap.Stacks[1].Drills = map[swarm.VolumeID]swarm.DrillHistory{"shop/data": {SeedProblem: "line 3 failed"}}
	after := New(snap)
	reported := slices.ContainsFunc(after.Problems, func(p Problem) bool {
		return p.Code == codeMaskFailed && p.Command == "gitswarm volume open shop/data" && strings.Contains(p.Text, "line 3 failed")
	})
	if !reported || after.Healthy != before.Healthy {
		t.Errorf("got problems %+v and %+v healthy stacks", after.Problems, after.Healthy)
	}
}
