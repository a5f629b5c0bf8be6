package manager

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestMustStopListsTaskKeptAfterToleratedFailure(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(map[string]string{"shop/compose.yaml": web("1", "")})
	record := s.healthy("shop")
	failed := s.config.Store.View().Tasks("shop")[0]
	s.stop() // stop the leader's loops

	old := failed
	old.ID, old.Spec, old.Created = "shop/web.1.old", "sha256:old", failed.Created.Add(-time.Hour)
	s.propose(store.Command{ReportStatus: &store.ReportStatus{Tasks: []store.TaskReport{{Task: failed.ID, Status: swarm.TaskStatus{State: swarm.TaskFailed}}}}})
	s.propose(store.Command{Decide: &store.Decide{Decision: swarm.Decision{Stack: "shop", Version: record.Version, Create: []swarm.Task{old}}}})
	want := []string{"shop/web.1: it will not be restarted because the newer revision of this replica failed"}
	if stops := s.manager.MustStop(t.Context(), old.Node); !slices.Equal(stops, want) {
		t.Errorf("MustStop = %q, want %q", stops, want)
	}
}

// siteWithAnonymousData runs two replicas with data and one with scratch volumes on w1. Node n1 has room for them.
func siteWithAnonymousData(t *testing.T, level int) *site {
	s := newSite(t)
	s.image("1")
	s.join("w1")
	s.set("n1", "", func(n *swarm.Node) { n.Description.Level = swarm.Level })
	s.set("w1", "", func(n *swarm.Node) { n.Description.Level = level })
	must(t, s.manager.SetAvailability(t.Context(), "n1", swarm.NodePaused, "ana"))
	s.push(map[string]string{"shop/compose.yaml": anonymousData, "blog/compose.yaml": web("1", "    volumes: [/tmp, /app/node_modules]\n")})
	s.healthy("shop")
	s.healthy("blog")
	must(t, s.manager.SetAvailability(t.Context(), "n1", swarm.NodeActive, "ana"))
	return s
}

const anonymousData = "services: {db: {image: REGISTRY/web:1, volumes: [/data], deploy: {replicas: 2, update_config: {monitor: 0s}}}}"

func (s *site) bothWait(words string) {
	s.Helper()
	s.until("both replicas have stopped and wait: "+words, func(v *store.View) bool {
		live := slices.DeleteFunc(slices.Clone(v.Tasks("shop")), func(t swarm.Task) bool { return !t.Status.State.Live() })
		return len(live) == 2 && strings.Contains(live[0].Status.Message, words) && strings.Contains(live[1].Status.Message, words)
	})
}

func (s *site) bothRunOn(node swarm.NodeID) {
	s.Helper()
	s.until("both replicas run on "+string(node), func(v *store.View) bool { return replicas(v, "shop")[node] == 2 })
}

func TestDrainThatKeepsVolumesHoldsAnonymousDataUntilTheNodeIsBack(t *testing.T) {
	s := siteWithAnonymousData(t, swarm.Level)
	stops := s.manager.PlanKeptVolumes(t.Context(), "w1", s.manager.MustStop(t.Context(), "w1"))
	if lost := s.manager.LeftBehind(t.Context(), "w1", stops); len(stops) != 2 || len(lost) > 0 {
		t.Errorf("the drain would stop %q and lose %q, want two stops and no loss", stops, lost)
	}
	must(t, s.manager.DrainKeepingVolumes(t.Context(), "w1", "ana"))
	s.bothWait("is drained. Run `gitswarm node activate w1`")
	s.until("scratch volumes hold no replica", func(v *store.View) bool { return replicas(v, "blog")["n1"] == 1 })

	s.set("w1", "", func(n *swarm.Node) { n.State = swarm.NodeDown })
	must(t, s.manager.SetAvailability(t.Context(), "w1", swarm.NodeActive, "ana"))
	s.bothWait("is not ready")
	s.set("w1", "", func(n *swarm.Node) { n.State = swarm.NodeReady })
	s.bothRunOn("w1")
	for _, task := range s.config.Store.View().Tasks("shop") {
		if task.Status.State.Live() && task.Lineage == "" {
			t.Errorf("%s has new volumes", task.ID)
		}
	}
}

func TestPlainDrainReleasesReplicasThatWaitForAnonymousData(t *testing.T) {
	s := siteWithAnonymousData(t, swarm.Level)
	must(t, s.manager.DrainKeepingVolumes(t.Context(), "w1", "ana"))
	s.bothWait("`gitswarm node drain w1`")
	if moved, stuck := s.manager.AnonymousVolumesOn(t.Context(), "w1"); len(moved) != 2 || len(stuck) > 0 {
		t.Errorf("the drain would move %q and leave %q, want it to move the data of both replicas", moved, stuck)
	}
	s.drain("w1")
	s.bothRunOn("n1")

	// What they have left there holds up no update.
	must(t, s.manager.DrainKeepingVolumes(t.Context(), "w1", "ana"))
	s.image("2")
	s.push(map[string]string{"shop/compose.yaml": strings.Replace(anonymousData, "web:1", "web:2", 1)})
	s.waitForImage("shop", "2")
}

func TestNodeRemovalReleasesReplicasThatWaitForAnonymousData(t *testing.T) {
	s := siteWithAnonymousData(t, swarm.Level)
	must(t, s.manager.DrainKeepingVolumes(t.Context(), "w1", "ana"))
	s.bothWait("is drained")
	must(t, s.manager.RemoveNode(t.Context(), "w1", true, "ana"))
	s.bothRunOn("n1")
}

func TestReplicaStaysOnANodeTooOldToHandOverItsAnonymousData(t *testing.T) {
	s := siteWithAnonymousData(t, swarm.ChangeLevel-1)
	if _, stuck := s.manager.AnonymousVolumesOn(t.Context(), "w1"); len(stuck) != 2 {
		t.Errorf("the drain would leave %q, want the data of both replicas", stuck)
	}
	s.drain("w1")
	s.until("a new task waits for the upgrade", func(v *store.View) bool {
		return slices.ContainsFunc(v.Tasks("shop"), func(t swarm.Task) bool { return strings.Contains(t.Status.Message, "cluster upgrade") })
	})
	s.bothRunOn("w1")
	s.set("w1", "", func(n *swarm.Node) { n.Description.Level = swarm.Level })
	s.bothRunOn("n1")
}

func TestSidecarWaitsWithAReplicaThatHasAnonymousData(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.set("n1", "", func(n *swarm.Node) { n.Description.Level = swarm.Level })
	s.push(map[string]string{"shop/compose.yaml": web("1", `    volumes: [/data]
  agent: {image: REGISTRY/web:1, network_mode: "service:web", deploy: {update_config: {monitor: 0s}}}`)})
	s.healthy("shop")
	s.join("a1")
	must(t, s.manager.DrainKeepingVolumes(t.Context(), "n1", "ana"))
	s.bothWait("cannot start")
	must(t, s.manager.SetAvailability(t.Context(), "n1", swarm.NodeActive, "ana"))
	s.bothRunOn("n1")
}
