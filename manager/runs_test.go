package manager

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// withRuns returns a site with a cron job and a node that supports runs.
func withRuns(t *testing.T) *site {
	s := newSite(t)
	node, _ := s.config.Store.View().Node("n1")
	node.Description.Level = store.Level
	s.propose(store.Command{PutNode: &node})
	s.image("1")
	s.push(map[string]string{"shop/compose.yaml": web("1", "  tidy:\n    image: REGISTRY/web:1\n    x-gitswarm: {schedule: \"0 4 1 1 *\"}\n")})
	s.healthy("shop")
	return s
}

func runsOf(v *store.View) []swarm.Task {
	_, runs := swarm.SplitRuns(v.Tasks("shop"))
	return runs
}

func TestCronJobStartsOnceAcrossFailover(t *testing.T) {
	s := withRuns(t)
	s.until("the next run is scheduled", func(v *store.View) bool {
		record, _ := v.Stack("shop")
		return !record.Due["tidy"].At.IsZero()
	})
	s.stop()
	record := s.record("shop")
	due := record.Due["tidy"]
	due.At = time.Now().Add(-10 * time.Minute).UTC() // due while there was no leader
	s.propose(store.Command{Decide: &store.Decide{Decision: swarm.Decision{Stack: "shop", Version: record.Version, Due: map[string]swarm.Due{"tidy": due}}}})

	s.lead()
	s.until("the missed run is started", func(v *store.View) bool { return len(runsOf(v)) == 1 && runsOf(v)[0].Status.State == swarm.TaskHealthy })
	s.lead()
	_, err := s.manager.advanceRuns(t.Context(), "shop")
	must(t, err)
	runs := runsOf(s.config.Store.View())
	if len(runs) != 1 || !runs[0].Run.Due.Equal(due.At) {
		t.Errorf("runs after a failover = %+v, want one", runs)
	}
	if next := s.record("shop").Due["tidy"].At; !next.After(time.Now()) {
		t.Errorf("next run is at %s, want a future time", next)
	}
}

func TestCronFollowsWallClockAfterClockCorrection(t *testing.T) {
	s := withRuns(t)
	node, _ := s.config.Store.View().Node("n1")
	_, err := s.config.Store.Propose(t.Context(), store.Command{At: time.Now().Add(2 * time.Hour), PutNode: &node})
	must(t, err) // cluster time now stays ahead of the wall clock
	_, err = s.manager.advanceRuns(t.Context(), "shop")
	must(t, err)
	if due := s.record("shop").Due["tidy"].At.Add(s.config.Store.Behind()).Round(time.Minute); due.Format("01-02 15:04") != "01-01 04:00" {
		t.Errorf("next run is at %s wall clock time, want 01-01 04:00", due)
	}
}

func TestAttachedRunEndsOnFailover(t *testing.T) {
	s := withRuns(t)
	order := control.RunOrder{Service: "shop/web", Once: swarm.Once{Waits: true}, Attached: true}
	id, err := s.manager.StartRun(t.Context(), order, "ana")
	must(t, err)
	s.until("the task is running", func(v *store.View) bool { task, _ := v.Task(id); return task.Status.State == swarm.TaskHealthy })
	if record := s.healthy("shop"); record.Rollout.ID != 1 {
		t.Errorf("the run started rollout %d", record.Rollout.ID)
	}
	s.lead()
	s.until("the task is removed", func(v *store.View) bool { _, found := v.Task(id); return !found })

	order.Service = "shop/nothing"
	if _, err := s.manager.StartRun(t.Context(), order, "ana"); err == nil || !strings.Contains(err.Error(), "tidy") {
		t.Errorf("unknown service: got %v, want an error that lists the services", err)
	}
}

func TestRunSurvivesNodeDown(t *testing.T) {
	s := withRuns(t)
	id, err := s.manager.StartRun(t.Context(), control.RunOrder{Service: "shop/web"}, "ana")
	must(t, err)
	s.until("the task is running", func(v *store.View) bool { task, _ := v.Task(id); return task.Status.State == swarm.TaskHealthy })

	node, _ := s.config.Store.View().Node("n1")
	node.State = swarm.NodeDown
	s.propose(store.Command{PutNode: &node})
	_, err = s.manager.advanceRuns(t.Context(), "shop")
	must(t, err)
	if task, found := s.config.Store.View().Task(id); !found || task.Desired != swarm.DesiredRun {
		t.Fatalf("task on a down node = %+v, want it still running", task)
	}

	s.propose(store.Command{RemoveNode: &node.ID})
	s.until("the task is removed with its node", func(v *store.View) bool { _, found := v.Task(id); return !found })
}

func TestManualRunHonorsCronConcurrency(t *testing.T) {
	s := withRuns(t)
	id, err := s.manager.StartRun(t.Context(), control.RunOrder{Service: "shop/tidy"}, "ana")
	must(t, err)
	if _, err := s.manager.StartRun(t.Context(), control.RunOrder{Service: "shop/tidy"}, "ben"); err == nil || !strings.Contains(err.Error(), string(id)) {
		t.Errorf("second run: got %v, want a conflict with %s", err, id)
	}
}

func TestCronJobRunsNoRevisionWhoseMigrationHasNotSucceeded(t *testing.T) {
	keys := func(tag string) string {
		return oneStep + "  tidy:\n    image: REGISTRY/web:" + tag + "\n    x-gitswarm: {schedule: \"0 4 1 1 *\", concurrency: allow}\n"
	}
	s := siteWithSteps(t, keys("1"), 0)
	healthy := s.record("shop").Healthy.Revision
	s.pushWeb("2", keys("2"))
	s.runningStep(0)
	s.stop()
	record := s.record("shop")
	due := swarm.Due{Schedule: swarm.Schedule{Line: "0 4 1 1 *"}, At: time.Now().Add(-10 * time.Minute).UTC()}
	s.propose(store.Command{Decide: &store.Decide{Decision: swarm.Decision{Stack: "shop", Version: record.Version, Due: map[string]swarm.Due{"tidy": due}}}})
	s.lead()
	s.until("the job runs", func(v *store.View) bool {
		return slices.ContainsFunc(runsOf(v), func(task swarm.Task) bool {
			if task.Service == "shop/tidy" && task.Revision != healthy {
				t.Fatalf("the job runs %s, want %s", task.Revision, healthy)
			}
			return task.Service == "shop/tidy"
		})
	})
}
