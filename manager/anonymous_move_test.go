package manager

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// anonymousRows is the anonymous volume of blog/web.1, on a site with disks.
type anonymousRows struct {
	*fakeDisks
	id   swarm.VolumeID
	task swarm.TaskID // the first
}

// siteWithAnonymousRows runs stack blog on w2. Only w3 can take it over.
func siteWithAnonymousRows(t *testing.T, volumes string, replicas int) (*site, anonymousRows) {
	s, d := siteWithDisks(t, "")
	for _, node := range []swarm.NodeID{"n1", "w3"} {
		d.locked(func() { must(t, s.manager.SetAvailability(t.Context(), node, swarm.NodePaused, "ana")) })
	}
	s.push(map[string]string{"blog/compose.yaml": fmt.Sprintf(
		"services: {web: {image: REGISTRY/web:1, volumes: [%s], deploy: {replicas: %d, update_config: {monitor: 0s}}}}\nvolumes: {files: {}}", volumes, replicas)})
	s.healthy("blog")
	d.locked(func() { must(t, s.manager.SetAvailability(t.Context(), "w3", swarm.NodeActive, "ana")) })
	first := s.config.Store.View().Tasks("blog")[0].ID
	return s, anonymousRows{d, swarm.LineageVolume(first), first}
}

func (r anonymousRows) write(node swarm.NodeID, data string) {
	r.locked(func() { r.volumes[onNode{node, r.id}] = fakeFiles{data: data} })
}

// areServedFrom waits until the replica runs only on a node, and checks which rows it has.
func (r anonymousRows) areServedFrom(node swarm.NodeID, want string) {
	r.site.Helper()
	var lineage swarm.TaskID
	r.site.until("web.1 runs on "+string(node), func(v *store.View) bool {
		live := slices.DeleteFunc(v.Tasks("blog"), func(t swarm.Task) bool { return t.Slot != 1 || !t.Status.State.Running() })
		if len(live) != 1 || live[0].Node != node {
			return false
		}
		if lineage = live[0].Lineage; lineage == "" {
			lineage = live[0].ID
		}
		return true
	})
	r.locked(func() {
		if got := r.volumes[onNode{node, swarm.LineageVolume(lineage)}].data; got != want {
			r.site.Errorf("the replica has %q on %s, want %q", got, node, want)
		}
	})
}

func TestDrainStopsAReplicaOnlyForTheFinalCopyOfItsAnonymousVolume(t *testing.T) {
	s, rows := siteWithAnonymousRows(t, "/rows", 2) // without data, these would start first
	rows.write("w2", "rows")
	live := rows.pauseAt(string(swarm.SyncLive))
	s.drain("w2")
	resume := live()
	rows.areServedFrom("w2", "rows")
	final := rows.pauseAt(string(swarm.SyncFinal))
	resume <- nil
	resume = final()
	if running := slices.ContainsFunc(s.config.Store.View().Tasks("blog"), func(t swarm.Task) bool { return t.Slot == 1 && t.Status.State.Running() }); running {
		t.Error("the replica runs during the final copy")
	}
	rows.write("w2", "written at shutdown")
	resume <- nil
	rows.areServedFrom("w3", "written at shutdown")
}

func TestReplicaWithEmptyAnonymousVolumesStartsFirstAndIsNotCopied(t *testing.T) {
	s, rows := siteWithAnonymousRows(t, "/rows", 2)
	s.drain("w2")
	s.until("both replicas have moved", func(v *store.View) bool { return replicas(v, "blog")["w3"] == 2 && total(replicas(v, "blog")) == 2 })
	view := s.config.Store.View()
	old, _ := view.Task(rows.task)
	for _, task := range view.Tasks("blog") {
		if task.Replaces == old.ID && task.Status.Healthy.After(old.DesiredAt) {
			t.Errorf("%s was stopped before %s was healthy", old.ID, task.ID)
		}
	}
	rows.locked(func() {
		if len(rows.lastSync.Volumes) > 0 {
			t.Errorf("%v was synced", rows.lastSync.Volumes)
		}
	})
}

func TestFailedCopyOfAnonymousVolumesLeavesTheReplicaRunning(t *testing.T) {
	s, rows := siteWithAnonymousRows(t, "/rows", 1)
	rows.write("w2", "rows")
	live := rows.pauseAt(string(swarm.SyncLive))
	s.drain("w2")
	live() <- &swarm.SyncError{Failure: swarm.SyncNoSpace, Node: "w3", Message: "no space left"}
	s.until("the new task is rejected", func(v *store.View) bool {
		return slices.ContainsFunc(v.Tasks("blog"), func(t swarm.Task) bool { return strings.Contains(t.Status.Message, "no space left") })
	})
	rows.areServedFrom("w2", "rows")
}

func TestAnonymousVolumesArriveAlthoughTheSourceAndTheLeaderAreLostAfterTheFinalCopy(t *testing.T) {
	s, rows := siteWithAnonymousRows(t, "/rows", 1)
	rows.write("w2", "rows")
	promoted := rows.pauseAt("promoted")
	s.drain("w2")
	promoted()
	rows.setState("w2", swarm.NodeDown)
	s.lead()
	rows.areServedFrom("w3", "rows")
}

func TestReplicaWaitsForANodeThatIsLostWhileItsAnonymousVolumesMove(t *testing.T) {
	s, rows := siteWithAnonymousRows(t, "/rows", 1)
	rows.write("w2", "rows")
	final := rows.pauseAt(string(swarm.SyncFinal))
	s.drain("w2")
	resume := final()
	rows.setState("w2", swarm.NodeDown)
	resume <- nil
	s.lead()
	rows.setState("w2", swarm.NodeReady)
	rows.areServedFrom("w3", "rows")
}

func TestVolumeMoveTakesAnonymousVolumesAlongOrFails(t *testing.T) {
	s, rows := siteWithAnonymousRows(t, "/rows, 'files:/files'", 1)
	rows.write("w2", "rows")
	rows.await("the named volume has its identity", func() bool { return rows.volumes[onNode{"w2", "blog/files"}].Stamp.UID != "" })
	final := rows.pauseAt(string(swarm.SyncFinal))
	_, err := s.manager.MoveVolume(t.Context(), "blog/files", "", "w3", "ana")
	must(t, err)
	final() <- &swarm.SyncError{Failure: swarm.SyncNoSpace, Node: "w3", Message: "no space left"}
	s.untilEvent("could not be moved to w3: copy anonymous volumes")
	rows.areServedFrom("w2", "rows")

	_, err = s.manager.MoveVolume(t.Context(), "blog/files", "", "w3", "ana")
	must(t, err)
	rows.areServedFrom("w3", "rows")
}

func TestReplicaWithoutANamedVolumeMovesOnRequest(t *testing.T) {
	s, rows := siteWithAnonymousRows(t, "/rows", 1)
	rows.write("w2", "rows")
	replica := swarm.Replica{Service: "blog/web", Slot: 1}
	s.refuses(s.manager.MoveReplica(t.Context(), replica, "n1", "ana"), "cannot run")
	s.refuses(s.manager.MoveReplica(t.Context(), replica, "w2", "ana"), "already")

	live := rows.pauseAt(string(swarm.SyncLive))
	must(t, s.manager.MoveReplica(t.Context(), replica, "w3", "ana"))
	live()
	must(t, s.manager.StopReplicaMove(t.Context(), replica, "ana"))
	s.until("the new task has stopped", func(v *store.View) bool {
		return !slices.ContainsFunc(v.TasksOn("w3"), func(t swarm.Task) bool { return t.Status.State.Live() })
	})
	rows.areServedFrom("w2", "rows")

	must(t, s.manager.MoveReplica(t.Context(), replica, "w3", "ana"))
	rows.areServedFrom("w3", "rows")
}

func TestFailoverWithoutTheMainDataIsManualAndSaysSo(t *testing.T) {
	s, d := siteWithDisks(t, automaticPolicy)
	task := s.config.Store.View().Tasks("shop")[0]
	status := swarm.TaskStatus{State: swarm.TaskHealthy, Stray: swarm.StrayData{Path: "/var/lib/db", Database: true, Only: true}}
	s.propose(store.Command{ReportStatus: &store.ReportStatus{Tasks: []store.TaskReport{{Task: task.ID, Status: status}}}})
	d.setState("n1", swarm.NodeDown)
	s.waitsToFailOver("ALL data of shop/db in /var/lib/db")
	s.failOver("n1", control.FailoverOptions{})
	s.untilEvent("ALL data in /var/lib/db was lost")
}
