package manager

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	oneStep  = "    pre_start: [{command: [migrate]}]\n"
	twoSteps = "    scale: 2\n    pre_start: [{command: [migrate]}, {command: [warm], per_replica: true}]\n"
)

// siteWithSteps deploys shop/web:1 and completes the given steps. A step runs until the test ends it.
func siteWithSteps(t *testing.T, keys string, steps ...int) *site {
	s := newSite(t)
	s.set("n1", "", func(n *swarm.Node) { n.Description.Level = swarm.Level })
	s.pushWeb("1", keys)
	s.completeSteps(steps...)
	s.healthy("shop")
	return s
}

func (s *site) pushWeb(tag, keys string) {
	s.image(tag)
	s.push(map[string]string{"shop/compose.yaml": web(tag, keys)})
	s.synced()
}

func (s *site) stepTasks() []swarm.Task {
	_, runs := swarm.SplitRuns(s.config.Store.View().Tasks("shop"))
	return runs
}

func (s *site) runningStep(index int) (found swarm.Task) {
	s.Helper()
	name := fmt.Sprintf("web.pre_start[%d]", index)
	s.until(name+" is running", func(v *store.View) bool {
		return slices.ContainsFunc(s.stepTasks(), func(t swarm.Task) bool {
			found = t
			node, _ := v.Node(t.Node)
			return t.Run.Step == name && t.Status.State.Running() && t.Desired == swarm.DesiredRun && node.State == swarm.NodeReady
		})
	})
	return found
}

func (s *site) exitTask(task swarm.Task, code int) {
	status := swarm.TaskStatus{State: swarm.TaskComplete, Exit: &code, Message: fmt.Sprint("exited ", code), Output: "some output"}
	if code != 0 {
		status.State, status.Cause = swarm.TaskFailed, swarm.CauseContent
	}
	s.propose(store.Command{ReportStatus: &store.ReportStatus{Tasks: []store.TaskReport{{Task: task.ID, Status: status}}}})
}

func (s *site) completeSteps(indexes ...int) {
	s.Helper()
	for _, i := range indexes {
		s.exitTask(s.runningStep(i), 0)
	}
}

func (s *site) runningReplicas() (ids []swarm.TaskID) {
	for _, t := range s.config.Store.View().Tasks("shop") {
		if t.Run == nil && t.Status.State.Live() && (t.Desired == swarm.DesiredRun || t.Status.State.Running()) {
			ids = append(ids, t.ID)
		}
	}
	return ids
}

func (s *site) expectReplicas(want ...swarm.TaskID) {
	s.Helper()
	if got := s.runningReplicas(); !slices.Equal(got, want) {
		s.Fatalf("running replicas: %v, want %v", got, want)
	}
}

func (s *site) expectStepTasks(want int) {
	s.Helper()
	if got := len(s.stepTasks()); got != want {
		s.Fatalf("%d pre_start tasks were created, want %d", got, want)
	}
}

func (s *site) rolloutEnds(id uint64, phase swarm.Phase) (r swarm.Rollout) {
	s.Helper()
	s.until(fmt.Sprintf("rollout %d is %s", id, phase), func(*store.View) bool {
		r = s.record("shop").Rollout
		return r.ID == id && r.Phase == phase
	})
	return r
}

func TestPreStartRunsOnceAcrossLeaderChangesAndNotOnRollback(t *testing.T) {
	s := siteWithSteps(t, twoSteps, 0, 1, 1)
	old := s.runningReplicas()
	s.pushWeb("2", twoSteps)
	migration := s.runningStep(0)
	if step, _ := s.manager.serviceOfTask(s.config.Store.View(), migration); !strings.HasSuffix(step.Task.Image, "web:2") {
		t.Errorf("the step runs in %q, want the new image", step.Task.Image)
	}
	s.lead()
	s.synced()
	s.expectStepTasks(4)
	s.kill() // the step ends while there is no leader
	s.exitTask(migration, 0)
	s.lead()
	s.runningStep(1)
	s.expectReplicas(old...)
	s.completeSteps(1, 1)
	s.rolloutEnds(2, swarm.PhaseHealthy)
	s.expectStepTasks(6)

	_, err := s.manager.Rollback(t.Context(), "shop", "", "ana")
	must(t, err)
	s.completeSteps(1, 1)
	s.rolloutEnds(3, swarm.PhaseHealthy)
	s.expectStepTasks(8)
}

func TestFailedPreStartLeavesOldReplicasAndRetrySkipsWhatSucceeded(t *testing.T) {
	s := siteWithSteps(t, twoSteps, 0, 1, 1)
	old := s.runningReplicas()
	s.pushWeb("2", twoSteps)
	s.completeSteps(0)
	s.exitTask(s.runningStep(1), 3)
	s.lead()
	if why := s.rolloutEnds(2, swarm.PhaseRolledBack).Why; why != "web.pre_start[1] failed: exited 3" {
		t.Errorf("reason: %q", why)
	}
	s.expectReplicas(old...)
	if got := s.record("shop").History[0].PreStart; len(got) != 2 || got[0].Failed || !got[1].Failed || got[1].Output != "some output" {
		t.Errorf("history: %+v", got)
	}
	must(t, s.manager.Retry(t.Context(), "shop", "ana"))
	s.completeSteps(1, 1)
	s.rolloutEnds(3, swarm.PhaseHealthy)
}

func TestPreStartIsSkippedOnRestartAndPerReplicaOnScale(t *testing.T) {
	s := siteWithSteps(t, twoSteps, 0, 1, 1)
	must(t, s.manager.Restart(t.Context(), "shop", nil, "ana"))
	s.rolloutEnds(2, swarm.PhaseHealthy)
	old := s.runningReplicas()
	must(t, s.manager.Scale(t.Context(), "shop", map[string]int{"web": 3}, "ana"))
	s.exitTask(s.runningStep(1), 1) // outside a rollout, it is retried
	s.runningStep(1)
	s.expectReplicas(old...)
	s.completeSteps(1)
	s.until("three replicas run", func(*store.View) bool { return len(s.runningReplicas()) == 3 })
	s.expectStepTasks(5)
}

func TestPreStartIsNeverASecondWriter(t *testing.T) {
	const volume = "    volumes: [data:/data]\nvolumes: {data: {}}\n"
	s := siteWithSteps(t, oneStep+volume, 0)
	s.pushWeb("2", oneStep+volume)
	step := s.runningStep(0)
	s.expectReplicas()
	s.exitTask(step, 1)
	s.rolloutEnds(2, swarm.PhaseRolledBack)
	restored := s.runningReplicas()
	if len(restored) != 1 || !step.Exclusive {
		t.Fatalf("replicas after the rollback: %v; the node enforces a single writer: %t", restored, step.Exclusive)
	}
	s.pushWeb("3", "    pre_start: [{command: [check], volumes: ['data:/data:ro']}]\n"+volume)
	s.runningStep(0)
	s.expectReplicas(restored...)
}

func TestRollbackWaitsForAPreStartStepThatWrites(t *testing.T) {
	const volume = "    volumes: [data:/data]\nvolumes: {data: {}}\n"
	s := siteWithSteps(t, volume)
	s.pushWeb("2", oneStep+volume)
	step := s.runningStep(0)
	to, err := s.manager.Rollback(t.Context(), "shop", "", "ana")
	must(t, err)
	s.awaitPrepared(to)
	s.expectReplicas()
	s.exitTask(step, 0)
	s.rolloutEnds(3, swarm.PhaseHealthy)
}

// awaitPrepared waits until the reconciler has acted on a prepared replica of a revision.
func (s *site) awaitPrepared(revision swarm.Revision) {
	s.Helper()
	s.until("only the revision's new replica is prepared", func(v *store.View) bool {
		prepared := slices.DeleteFunc(v.Tasks("shop"), func(t swarm.Task) bool { return t.Status.State != swarm.TaskPrepared })
		return len(prepared) == 1 && prepared[0].Revision == revision
	})
	must(s.T, newAdvancer(s.manager.renderer).advanceAll(s.Context(), []swarm.StackName{"shop"}))
}

func TestNewerCommitWaitsForARunningPreStartStep(t *testing.T) {
	s := siteWithSteps(t, oneStep, 0)
	s.pushWeb("2", oneStep)
	s.runningStep(0)
	s.pushWeb("3", oneStep)
	s.awaitPrepared(s.record("shop").Head.Revision)
	s.expectStepTasks(2)
	s.completeSteps(0, 0)
	s.rolloutEnds(3, swarm.PhaseHealthy)
}

func TestHangingPreStartFailsTheRollout(t *testing.T) {
	s := siteWithSteps(t, "")
	old := s.runningReplicas()
	s.pushWeb("2", oneStep+"    x-gitswarm: {progress_deadline: 1h}\n")
	s.runningStep(0)
	node, _ := s.config.Store.View().Node("n1")
	_, err := s.config.Store.Propose(t.Context(), store.Command{At: time.Now().Add(2 * time.Hour), PutNode: &node})
	must(t, err) // cluster time is now past the deadline
	must(t, newAdvancer(s.manager.renderer).advanceAll(t.Context(), []swarm.StackName{"shop"}))
	if r := s.rolloutEnds(2, swarm.PhaseRolledBack); !strings.Contains(r.Why, "progress_deadline") || !r.Again.IsZero() {
		t.Errorf("reason %q, automatic retry at %v", r.Why, r.Again)
	}
	s.expectReplicas(old...)
}

// loseNodeOfStep starts a step on n1, and then marks n1 as down while n2 can take over.
func (s *site) loseNodeOfStep() swarm.Task {
	s.pushWeb("2", oneStep)
	step := s.runningStep(0)
	s.join("n2")
	s.set("n2", "", func(n *swarm.Node) { n.Description.Level = swarm.Level })
	s.set("n1", "", func(n *swarm.Node) { n.State = swarm.NodeDown })
	return step
}

func TestPreStartOnTheFormerLeaderIsNotRepeatedElsewhere(t *testing.T) {
	s := siteWithSteps(t, "")
	step := s.loseNodeOfStep()
	s.lead()
	s.until("the replica is rescheduled", func(v *store.View) bool {
		return slices.ContainsFunc(v.TasksOn("n2"), func(t swarm.Task) bool { return t.Status.State == swarm.TaskPrepared })
	})
	s.awaitPrepared(step.Revision)
	s.expectStepTasks(1)
	s.set("n1", "", func(n *swarm.Node) { n.State = swarm.NodeReady })
	s.exitTask(step, 0)
	s.rolloutEnds(2, swarm.PhaseHealthy)
	s.expectStepTasks(1)
}

func TestFirstDeploymentRecoversFromAFailedPreStartStep(t *testing.T) {
	s := newSite(t)
	s.pushWeb("1", oneStep)
	s.waits("shop", "pre_start steps of shop: these nodes run an older build")
	s.set("n1", "", func(n *swarm.Node) { n.Description.Level = swarm.Level })
	s.exitTask(s.runningStep(0), 1)
	s.rolloutEnds(1, swarm.PhaseFailed)
	s.completeSteps(0)
	s.healthy("shop")
	s.expectStepTasks(2)
}

func TestPreStartIsPlannedAndFallsUnderPolicy(t *testing.T) {
	s := siteWithSteps(t, oneStep, 0)
	const want = "run shop/web.pre_start[0]: once, before the first new replica starts\nreplace shop/web.1: pre_start changed\n"
	if plan := s.planned(web("1", "    pre_start: [{command: [other]}]\n")); plan != want {
		t.Errorf("plan:\n%s\nwant:\n%s", plan, want)
	}
	s.pushWeb("1", "    pre_start:\n      - command: [x]\n        privileged: true\n")
	if p := s.record("shop").Problem; p == nil || p.Kind != swarm.ProblemPolicy || p.Refuse[0].Line != 7 {
		t.Errorf("problem: %+v, want a policy violation in line 7", p)
	}
	s.pushWeb("1", "")
	s.rolloutEnds(2, swarm.PhaseHealthy)
}
