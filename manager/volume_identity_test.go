package manager

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func (s *site) reportVolumes(node swarm.NodeID, report swarm.VolumeReport) {
	s.Helper()
	s.set(node, "", func(n *swarm.Node) { n.Description.Volumes = &report })
}

func storeCopy(stamp swarm.VolumeStamp) swarm.VolumeReport {
	return swarm.VolumeReport{Copies: []swarm.VolumeCopy{{ID: "shop/store", Stamp: stamp}}}
}

func (s *site) rolloutWaitsFor(reason string) {
	s.Helper()
	s.until("shop waits with "+reason, func(v *store.View) bool {
		record, _ := v.Stack("shop")
		return record.Rollout.Phase == swarm.PhaseWaiting && strings.Contains(record.Rollout.Why, reason)
	})
}

func TestStackNewerThanBackupFindsItsData(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.join("w1", "w2", "w3")
	for _, node := range []swarm.NodeID{"w1", "w2", "w3"} {
		s.reportVolumes(node, swarm.VolumeReport{Awaited: true})
	}
	s.push(database("store"))
	s.rolloutWaitsFor("may be on w1")
	s.reportVolumes("w1", swarm.VolumeReport{})
	s.rolloutWaitsFor("gitswarm node rm --force w2")
	s.reportVolumes("w3", storeCopy(swarm.VolumeStamp{UID: "a", Generation: 2}))
	s.waitForReplicaOn("w3")
	if volumes := s.config.Store.View().VolumesOf("shop"); len(volumes) != 1 || volumes[0].Stamp.UID != "a" {
		t.Errorf("volumes = %+v, want one with UID a", volumes)
	}
}

func TestUnrelatedCopiesRequireAdopt(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.join("w1", "w2")
	s.reportVolumes("w1", storeCopy(swarm.VolumeStamp{UID: "a", Generation: 1}))
	s.reportVolumes("w2", storeCopy(swarm.VolumeStamp{UID: "b", Generation: 1}))
	s.push(database("store"))
	s.rolloutWaitsFor("gitswarm volume restore shop/store found")
	_, err := s.manager.AdoptVolume(t.Context(), "shop/store", "n1", "ana")
	s.refuses(err, "reports no files")
	_, err = s.manager.AdoptVolume(t.Context(), "shop/store", "w2", "ana")
	must(t, err)
	s.waitForReplicaOn("w2")
	_, err = s.manager.AdoptVolume(t.Context(), "shop/store", "w1", "ana")
	s.refuses(err, "intact")
}

func TestServiceMovesToNewerCopy(t *testing.T) {
	s, _ := siteWithVolume(t, database("store"))
	old := swarm.VolumeStamp{UID: "a", Generation: 1}
	s.reportVolumes("n1", storeCopy(old))
	s.reportVolumes("spare", storeCopy(old.Next(time.Now())))
	s.waitForReplicaOn("spare")
}

func TestServiceWaitsForMissingVolume(t *testing.T) {
	s, _ := siteWithVolume(t, database("store"))
	data := storeCopy(swarm.VolumeStamp{UID: "a", Generation: 1})
	s.reportVolumes("n1", data)
	must(t, s.manager.Scale(t.Context(), "shop", map[string]int{"db": 0}, "ana"))
	s.until("db has stopped", func(v *store.View) bool { return total(replicas(v, "shop")) == 0 })
	s.reportVolumes("n1", swarm.VolumeReport{})
	must(t, s.manager.Scale(t.Context(), "shop", map[string]int{"db": 1}, "ana"))
	s.until("db waits", func(v *store.View) bool {
		record, _ := v.Stack("shop")
		reason := record.Rollout.Why
		for _, task := range v.Tasks("shop") {
			reason += task.Status.Message
		}
		return strings.Contains(reason, "volume shop/store on one is missing")
	})
	s.reportVolumes("n1", data)
	s.waitForReplicaOn("n1")
}

func TestCopyOnRejoinedNodeSuggestsAdopt(t *testing.T) {
	s, _ := siteWithVolume(t, database("store"))
	data := storeCopy(swarm.VolumeStamp{UID: "a", Generation: 1})
	s.reportVolumes("n1", data)
	s.set("n1", "", func(n *swarm.Node) { n.State = swarm.NodeDown })
	s.reportVolumes("spare", data)
	s.until("db suggests adopting the copy", func(v *store.View) bool {
		return slices.ContainsFunc(v.Tasks("shop"), func(task swarm.Task) bool {
			return strings.Contains(task.Status.Message, "`gitswarm volume restore shop/store found --node spare`")
		})
	})
	_, err := s.manager.AdoptVolume(t.Context(), "shop/store", "spare", "ana")
	must(t, err)
	s.until("db runs on spare", func(v *store.View) bool { return replicas(v, "shop")["spare"] == 1 })
}

func TestRestoredClusterDoesNotServeAReturnedNodesVolumeWhileAWorkerMayHaveNewerData(t *testing.T) {
	old := swarm.VolumeStamp{UID: "a", Generation: 1}
	for name, c := range map[string]struct {
		returned, ofWorker bool
		spare              swarm.VolumeReport
		runsOn             swarm.NodeID // empty if the replica is not interrupted
	}{
		"the worker has newer data": {true, true, storeCopy(old.Next(time.Now())), "spare"},
		"the worker has none":       {true, true, swarm.VolumeReport{}, "n1"},
		"the node was never away":   {ofWorker: true},
		"only a manager is missing": {returned: true},
	} {
		t.Run(name, func(t *testing.T) {
			s, _ := siteWithVolume(t, database("store"))
			s.reportVolumes("n1", storeCopy(old))
			cluster, _ := s.config.Store.View().Cluster()
			cluster.Epoch = cluster.Epoch.Next(time.Now(), "n1", false)
			s.propose(store.Command{PutCluster: &cluster})
			s.reportVolumes("n1", swarm.VolumeReport{Awaited: true, OfWorker: true})
			s.reportVolumes("spare", swarm.VolumeReport{Awaited: true, OfWorker: c.ofWorker})
			s.set("n1", "", func(n *swarm.Node) { n.Description.Volumes, n.Returned = new(storeCopy(old)), c.returned })
			if serves := replicas(s.config.Store.View(), "shop")["n1"] == 1; serves != (c.runsOn == "") {
				t.Fatalf("the replica serves when its node has reported: %t", serves)
			} else if serves {
				return
			}
			s.until("db waits for the worker", func(v *store.View) bool {
				return slices.ContainsFunc(v.Tasks("shop"), func(task swarm.Task) bool {
					return strings.Contains(task.Status.Message, "gitswarm node rm --force spare")
				})
			})
			s.reportVolumes("spare", c.spare)
			s.waitForReplicaOn(c.runsOn)
		})
	}
}
