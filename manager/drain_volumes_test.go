package manager

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func (s *site) move(from, to swarm.NodeID) {
	s.Helper()
	_, err := s.manager.MoveVolume(s.Context(), "shop/store", from, to, "ana")
	must(s.T, err)
}

func (s *site) drain(node swarm.NodeID) []string {
	s.Helper()
	lines := s.manager.MoveVolumesOff(s.Context(), node, "ana")
	must(s.T, s.manager.SetAvailability(s.Context(), node, swarm.NodeDrained, "ana"))
	return lines
}

func TestMoveStopsServiceOnlyForTheFinalSync(t *testing.T) {
	s, d := siteWithDisks(t, "")
	live := d.pauseAt(string(swarm.SyncLive))
	s.move("n1", "w2")
	resume := live()
	s.waitForReplicaOn("n1")
	final := d.pauseAt(string(swarm.SyncFinal))
	resume <- nil
	resume = final()
	if n := total(replicas(s.config.Store.View(), "shop")); n != 0 {
		t.Errorf("%d replicas run during the final sync, want 0", n)
	}
	d.write("n1", "written at shutdown")
	resume <- nil
	d.servesFrom("w2", "written at shutdown")

	d.write("w2", "back")
	s.move("w2", "n1") // n1 still has the old copy
	d.servesFrom("n1", "back")
}

func TestFailedPrecopyLeavesServiceAlone(t *testing.T) {
	s, d := siteWithDisks(t, "")
	task := s.config.Store.View().Tasks("shop")[0].ID
	live := d.pauseAt(string(swarm.SyncLive))
	s.move("n1", "w2")
	live() <- errors.New("no space left on device")
	s.untilEvent("could not be moved to w2: no space")
	if now, _ := s.config.Store.View().Task(task); now.Desired != swarm.DesiredRun {
		t.Errorf("the task is asked to %s, want it untouched", now.Desired)
	}
}

func TestMoveCompletesIfSourceAndLeaderAreLostAfterPromotion(t *testing.T) {
	s, d := siteWithDisks(t, manualPolicy)
	d.write("n1", "rows")
	promoted := d.pauseAt("promoted")
	s.move("n1", "w2")
	promoted()
	d.setState("n1", swarm.NodeDown)
	s.lead()
	d.servesFrom("w2", "rows")
}

func TestMoveKeepsStandbyCopyOnThirdNode(t *testing.T) {
	s, d := siteWithDisks(t, automaticPolicy)
	d.write("n1", "rows")
	s.syncNow("n1")
	s.move("n1", "w3")
	d.servesFrom("w3", "rows")
	d.setState("w3", swarm.NodeDown)
	d.servesFrom("w2", "rows")
}

func TestDrainKeepsServiceRunningWhileItsVolumesAreCopied(t *testing.T) {
	s, d := siteWithDisks(t, manualPolicy)
	moves, stops := s.manager.PlanDrainMoves(t.Context(), "n1", nil, s.manager.MustStop(t.Context(), "n1"))
	if !slices.Equal(moves, []string{"shop/log and shop/store to w2"}) || len(stops) > 0 {
		t.Errorf("moves = %q, stops = %q; want one move to the standby node", moves, stops)
	}
	live := d.pauseAt(string(swarm.SyncLive))
	s.drain("n1")
	resume := live()
	s.push(map[string]string{"blog/compose.yaml": web("1", "")})
	s.healthy("blog") // the reconciler has seen the drain
	if tasks := s.config.Store.View().Tasks("shop"); len(tasks) != 1 || tasks[0].Desired != swarm.DesiredRun {
		t.Errorf("tasks = %+v, want the replica untouched", tasks)
	}
	d.write("n1", "rows")
	resume <- nil
	d.servesFrom("w2", "rows")
}

func TestDrainMovesVolumesDuringARollout(t *testing.T) {
	s, d := siteWithDisks(t, "")
	d.write("n1", "rows")
	slow := strings.NewReplacer("POLICY", "", "monitor: 0s}}", "monitor: 1h}}\n    hostname: other").Replace(standbyStack)
	s.push(map[string]string{"shop/compose.yaml": slow})
	s.until("the new replica is monitored", func(v *store.View) bool {
		record, _ := v.Stack("shop")
		return placement.IsRolling(record) && slices.ContainsFunc(v.Tasks("shop"), func(task swarm.Task) bool {
			return task.Revision == record.Accepted.Revision && task.Status.State == swarm.TaskHealthy
		})
	})
	if lines := s.drain("n1"); !slices.Equal(lines, []string{"moving shop/log and shop/store to w2"}) {
		t.Fatalf("the drain reports %q, want a move of both volumes", lines)
	}
	d.servesFrom("w2", "rows")
	if record, _ := s.config.Store.View().Stack("shop"); record.Rollout.Phase != swarm.PhaseProgressing {
		t.Errorf("the rollout is %s, want it to continue", record.Rollout.Phase)
	}
}

func TestDrainStopsServiceWhoseMoveFails(t *testing.T) {
	s, d := siteWithDisks(t, "")
	live := d.pauseAt(string(swarm.SyncLive))
	s.drain("n1")
	live() <- errors.New("no route to host")
	s.until("the node is empty", func(v *store.View) bool { return total(replicas(v, "shop")) == 0 })
	must(t, s.manager.SetAvailability(t.Context(), "n1", swarm.NodeActive, "ana"))
	s.waitForReplicaOn("n1")
}

func TestNewLeaderRetriesMoveWhileNodesReconnect(t *testing.T) {
	s, d := siteWithDisks(t, "")
	live := d.pauseAt(string(swarm.SyncLive))
	s.move("n1", "w2")
	live()
	live = d.pauseAt(string(swarm.SyncLive))
	s.lead()
	live() <- errors.New("node w2 is not connected")
	d.servesFrom("w2", "")
}

func TestDrainPlanNamesAFullDestination(t *testing.T) {
	s, d := siteWithDisks(t, "")
	d.locked(func() { d.full = true })
	moves, stops := s.manager.PlanDrainMoves(t.Context(), "n1", nil, s.manager.MustStop(t.Context(), "n1"))
	if len(moves) > 0 || len(stops) != 1 || !strings.Contains(stops[0], "has 0B free") {
		t.Errorf("moves = %q, stops = %q; want a stop for lack of space", moves, stops)
	}
}
