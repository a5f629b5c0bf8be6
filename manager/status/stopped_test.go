package status

import (
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func stoppedShop() (Snapshot, swarm.StackRecord) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	r := swarm.StackRecord{Name: "shop", Accepted: revisionOf("v1"), Healthy: revisionOf("v1"), Stop: swarm.StackStop{At: now.Add(-time.Hour)}}
	r.Rollout = swarm.Rollout{ID: 1, To: r.Accepted, Phase: swarm.PhaseHealthy}
	return Snapshot{Now: now, Content: func(swarm.Digest) (*swarm.Stack, bool) {
		return &swarm.Stack{Services: []swarm.Service{{Name: "web", Spec: "v1", Mode: swarm.Replicated, Replicas: 1}}}, true
	}}, r
}

func TestStoppedStackIsDownOnlyIfItFailsToStart(t *testing.T) {
	s, r := stoppedShop()
	for started, want := range map[time.Time]Runtime{{}: "", s.Now.Add(-time.Minute): "", s.Now.Add(-StartGrace): RuntimeDown} {
		r.Stop.Started = started
		if got := s.NewsOf(r, r.Stop.At).Runtime; got != want {
			t.Errorf("started at %s: reported %q, want %q", started, got, want)
		}
	}
}

func TestStoppedStackHoldsOnlyTheWaitsThatConcernIt(t *testing.T) {
	s, r := stoppedShop()
	expect := func(goal Goal, want int) {
		t.Helper()
		if outcome, ended := s.Judge(r, goal, Progress{}); !ended || outcome.Code != want {
			t.Errorf("got %+v, want code %d", outcome, want)
		}
	}
	expect(Goal{}, CodeHealthy)
	expect(Goal{Stack: "shop"}, CodeHeld)
	r.Accepted = revisionOf("v2")
	expect(Goal{}, CodeHeld)
	r.Problem = &swarm.Problem{Kind: swarm.ProblemLoad}
	expect(Goal{}, CodeRefused)
}

func TestStoppedStackNamesTheNodesThatMayStillRunIt(t *testing.T) {
	e := newEstate()
	e.Stacks[0].Stop.At = noon
	e.down(2)
	e.down(3)
	running := e.Tasks["shop"][0]
	for _, node := range []swarm.NodeID{"w2", "w2", "removed"} {
		running.Node = node
		e.Tasks["shop"] = append(e.Tasks["shop"], running)
	}
	running.Node, running.Status.State = "w3", swarm.TaskStopped
	e.Tasks["shop"] = append(e.Tasks["shop"], running)
	if got := New(e.Snapshot).Stacks[0].Stopped; got.Stopping != 1 || strings.Join(got.Unreachable, " ") != "w2" {
		t.Errorf("got %+v, want one container on w1, and w2 as unreachable", got)
	}
}

func TestStoppedCronRunIsNotOverdueAfterTheStart(t *testing.T) {
	s, r := stoppedShop()
	began := r.Stop.At.Add(-time.Minute)
	r.Stop.Started, r.Due = s.Now, map[string]swarm.Due{"tidy": {At: s.Now.Add(time.Hour)}}
	s.NextRun = func(_, _ string, after time.Time) (time.Time, error) { return after.Add(time.Hour), nil }
	s.Tasks = map[swarm.StackName][]swarm.Task{"shop": {{
		Service: "shop/tidy", Created: began, Run: &swarm.Run{Due: began}, Status: swarm.TaskStatus{State: swarm.TaskStopped},
	}}}
	if job := s.CronJobs(r)[0]; job.State == CronLate {
		t.Errorf("got %+v", job)
	}
}

func TestStoppedStackIsOverdueUntilItsFinalDataIsBackedUp(t *testing.T) {
	const day = 24 * time.Hour
	for name, tt := range map[string]struct {
		files  bool
		backup time.Duration // before the stop
		want   string
	}{
		"dump hours before the stop": {false, 9 * time.Hour, "dumps do not run while the stack is stopped"},
		"dump just before the stop":  {false, time.Minute, ""},
		"files before the stop":      {true, time.Minute, "backup is overdue (schedule"},
		"files after the stop":       {true, -time.Hour, ""},
	} {
		e := newEstate()
		if e.Stacks[0].Stop.At = noon.Add(-3 * day); tt.files {
			e.db().Backup.Type = ""
		}
		e.backup(3*day + tt.backup)
		var got string
		for _, p := range New(e.Snapshot).Problems {
			if p.Subject == "shop/data" {
				got += p.Text
			}
		}
		if !strings.Contains(got, tt.want) || tt.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}
