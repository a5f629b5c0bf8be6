package manager

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestAnonymousVolumeKeepsANameThatItWasGiven(t *testing.T) {
	s := newSite(t)
	s.image("1")
	const file = "services: {db: {image: REGISTRY/web:1, deploy: {update_config: {monitor: 0s}}, volumes: "
	s.push(map[string]string{"shop/compose.yaml": file + "[db-data:/data]}}\nvolumes: {db-data: {}}"}) // as an earlier release rendered it
	s.healthy("shop")
	s.pushAndSync(map[string]string{"shop/compose.yaml": file + "[/data, /more]}}"})
	s.healthy("shop")
	if got := s.mounts("shop"); !slices.Equal(got, []string{"db-data", "db.more"}) {
		t.Errorf("db mounts %q, want the existing volume and an implicit one", got)
	}
}

func TestCanaryCannotShareAnImageVolumeWithTheOnlyReplica(t *testing.T) {
	s := newSite(t)
	s.imageWith("db:1", v1.Config{Volumes: map[string]struct{}{"/data": {}}})
	s.push(map[string]string{"shop/compose.yaml": "services: {db: {image: REGISTRY/db:1, x-gitswarm: {canary: true}}}"})
	s.refusedFor("shop", "would both write to the anonymous volume at /data")
}

const anonymousData = "services: {db: {image: REGISTRY/db:1, deploy: {replicas: 2, update_config: {monitor: 0s}}}}"

// siteWithImageVolumes runs two replicas of an image with a VOLUME on w1. Node n1 has room for them.
func siteWithImageVolumes(t *testing.T, level int, file string) *site {
	s := newSite(t)
	s.imageWith("db:1", v1.Config{Volumes: map[string]struct{}{"/data": {}, "/var/cache/db": {}}})
	s.imageWith("redis:1", v1.Config{Volumes: map[string]struct{}{"/data": {}}})
	s.join("w1")
	s.set("n1", "", func(n *swarm.Node) { n.Description.Level = swarm.Level })
	s.set("w1", "", func(n *swarm.Node) { n.Description.Level = level })
	must(t, s.manager.SetAvailability(t.Context(), "n1", swarm.NodePaused, "ana"))
	s.push(map[string]string{"shop/compose.yaml": file})
	s.healthy("shop")
	must(t, s.manager.SetAvailability(t.Context(), "n1", swarm.NodeActive, "ana"))
	return s
}

// reportWrites reports for the newest started task of each of db's replicas whether it has written its volume.
func (s *site) reportWrites(written ...bool) {
	s.Helper()
	var reports []store.TaskReport
	for _, task := range s.config.Store.View().Tasks("shop") {
		if task.Service.Name() == "db" && task.Node == "w1" && !task.Status.Started.IsZero() {
			if task.Status.Writes.Examined = true; written[task.Slot-1] {
				task.Status.Writes.Written = 1
			}
			reports = append(reports, store.TaskReport{Task: task.ID, Status: task.Status})
		}
	}
	s.propose(store.Command{ReportStatus: &store.ReportStatus{Tasks: reports}})
}

func (s *site) untilWaits(replica, words string) {
	s.Helper()
	s.until(replica+" waits: "+words, func(v *store.View) bool {
		return slices.ContainsFunc(v.Tasks("shop"), func(t swarm.Task) bool {
			return swarm.SlotName(t.Service.Name(), t.Slot) == replica && placement.WaitsForNode(t) && strings.Contains(t.Status.Message, words)
		})
	})
}

func (s *site) untilReplicasOn(node swarm.NodeID, want int) {
	s.Helper()
	s.until(fmt.Sprint(want, " replicas run on ", node), func(v *store.View) bool { return replicas(v, "shop")[node] == want })
}

func TestOnlyAReplicaThatHasWrittenWaitsForItsNode(t *testing.T) {
	s := siteWithImageVolumes(t, swarm.Level, anonymousData)
	s.reportWrites(false, true)
	if got := s.config.Store.View().Volumes(); len(got) != 1 || got[0].ID != "shop/db.data.2" || got[0].Node != "w1" {
		t.Fatalf("the volumes are %+v, want only that of the second replica", got)
	}
	s.set("w1", "", func(n *swarm.Node) { n.State = swarm.NodeDown })
	s.untilWaits("db.2", "shop/db.data.2")
	s.untilReplicasOn("n1", 1)
}

func TestReplicaReturnsToDataThatItsNodeReportsLate(t *testing.T) {
	s := siteWithImageVolumes(t, swarm.Level, anonymousData)
	s.reportWrites(false, false)
	must(t, s.manager.DrainKeepingVolumes(t.Context(), "w1", "ana"))
	s.untilReplicasOn("n1", 2)
	s.reportWrites(true, false) // as it stopped
	s.untilWaits("db.1", "shop/db.data")
	must(t, s.manager.SetAvailability(t.Context(), "w1", swarm.NodeActive, "ana"))
	s.untilReplicasOn("w1", 1)
}

func TestReplicaStaysOnAnOutdatedNodeAndGetsItsVolumeAfterTheUpgrade(t *testing.T) {
	s := siteWithImageVolumes(t, swarm.DefaultsLevel-1, anonymousData)
	before := s.config.Store.View().Tasks("shop")
	s.set("w1", "", func(n *swarm.Node) { n.Description.Level = swarm.Level })
	s.until("the running tasks have implicit volumes", func(v *store.View) bool {
		return slices.EqualFunc(before, v.Tasks("shop"), func(a, b swarm.Task) bool { return a.ID == b.ID && a.Implicit == nil && len(b.Implicit) == 1 })
	})
	s.set("w1", "", func(n *swarm.Node) { n.State = swarm.NodeDown }) // before it has examined them
	s.untilWaits("db.1", "its anonymous volume at /data is on w1, which is down")
	must(t, s.manager.RemoveNode(t.Context(), "w1", true, "ana"))
	s.untilReplicasOn("n1", 2)
}

func TestSidecarWaitsWithAReplicaThatHasWritten(t *testing.T) {
	s := siteWithImageVolumes(t, swarm.Level, `services:
  db: {image: REGISTRY/db:1, deploy: {update_config: {monitor: 0s}}}
  agent: {image: REGISTRY/db:1, tmpfs: [/data], network_mode: "service:db", deploy: {update_config: {monitor: 0s}}}`)
	s.reportWrites(true)
	must(t, s.manager.DrainKeepingVolumes(t.Context(), "w1", "ana"))
	s.untilWaits("db.1", "shop/db.data")
	s.untilWaits("agent.1", "shop/db.data")
	must(t, s.manager.SetAvailability(t.Context(), "w1", swarm.NodeActive, "ana"))
	s.untilReplicasOn("w1", 2)
}

func TestRenameNeedsApprovalOnlyIfAReplicaHasWritten(t *testing.T) {
	for _, written := range []bool{false, true} {
		t.Run(fmt.Sprint(written), func(t *testing.T) {
			s := siteWithImageVolumes(t, swarm.Level, anonymousData)
			s.reportWrites(false, written)
			s.pushAndSync(map[string]string{"shop/compose.yaml": strings.Replace(anonymousData, "{db:", "{store:", 1)})
			record, _ := s.config.Store.View().Stack("shop")
			if asks := record.Problem != nil && strings.Contains(record.Problem.Text, "shop/db.data"); asks != written {
				t.Errorf("the problem is %+v", record.Problem)
			}
		})
	}
}

func TestRenameOfADatabaseNeedsApprovalBeforeItHasSaved(t *testing.T) {
	const file = `services: {db: {image: REGISTRY/redis:1, deploy: {update_config: {monitor: 0s}}}}`
	s := siteWithImageVolumes(t, swarm.Level, file)
	s.reportWrites(false)
	s.pushAndSync(map[string]string{"shop/compose.yaml": strings.Replace(file, "{db:", "{queue:", 1)})
	if record, _ := s.config.Store.View().Stack("shop"); record.Problem == nil || !strings.Contains(record.Problem.Text, "shop/db.data") {
		t.Errorf("the problem is %+v, want an approval that names the volume", record.Problem)
	}
}

func TestRenamedStackKeepsItsImplicitVolumes(t *testing.T) {
	s := siteWithImageVolumes(t, swarm.Level, anonymousData)
	s.reportWrites(true, true)
	s.pushAndSync(map[string]string{"shop/compose.yaml": "name: store\nx-gitswarm: {was: shop}\n" + strings.Replace(anonymousData, "db:1,", "db:1, init: true,", 1)})
	s.healthy("store")
	for _, task := range s.config.Store.View().Tasks("store") {
		if want := []string{"shop/db.data", "shop/db.data.2"}[task.Slot-1]; task.Implicit[0].Source != want || task.Node != "w1" {
			t.Errorf("%s mounts %s on %s, want %s on w1", task.ID, task.Implicit[0].Source, task.Node, want)
		}
	}
}
