package manager

import (
	"testing"

	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func uploads(deploy string) string {
	return stackOfServices("uploads: {}", "web: volumes: ['uploads:/uploads'] | "+deploy)
}

// shareOneCopy waits until the replicas of stack db run on the only copy of their volume, and returns its node.
func (s *site) shareOneCopy(want int) (node swarm.NodeID) {
	s.Helper()
	s.until("the replicas share one copy", func(v *store.View) bool {
		kept, _ := placement.VolumesNamed(v, "db/uploads")
		if len(kept) != 1 {
			return false
		}
		node = kept[0].Node
		return replicas(v, "db")[node] == want && total(replicas(v, "db")) == want
	})
	return node
}

func TestReplicasShareTheirVolumeThroughScaleMoveAndDrain(t *testing.T) {
	s, _ := siteWithMembers(t, uploads("replicas: 2"))
	first := s.shareOneCopy(2)
	must(t, s.manager.Scale(t.Context(), "db", map[string]int{"web": 3}, "ana"))
	s.shareOneCopy(3)

	to := map[bool]swarm.NodeID{true: "w2", false: "w3"}[first == "w3"]
	_, err := s.manager.MoveSlot(t.Context(), "db/uploads", 2, first, to, "ana")
	s.refuses(err, "one replica cannot take them along")
	_, err = s.manager.MoveVolume(t.Context(), "db/uploads", "", to, "ana")
	must(t, err)
	s.until("all have moved", func(v *store.View) bool { return replicas(v, "db")[to] == 3 })

	s.drain(to)
	s.until("all have left", func(v *store.View) bool { return replicas(v, "db")[to] == 0 && total(replicas(v, "db")) == 3 })
	s.shareOneCopy(3)
}

func TestSharedVolumeIsCreatedWhereAllReplicasFit(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.join("w1", "w2")
	s.set("w2", "", func(n *swarm.Node) { n.Description.Resources.Memory = 64 << 30 })
	s.push(map[string]string{"db/compose.yaml": uploads("replicas: 3, resources: {reservations: {memory: 6G}}")})
	if node := s.shareOneCopy(3); node != "w2" {
		t.Errorf("the replicas run on %s, want w2", node)
	}
}

func TestReplicasKeepTheirSeparateCopies(t *testing.T) {
	s, _ := siteWithMembers(t, uploads("replicas: 2, placement: {max_replicas_per_node: 1}"))
	before := serving(s.config.Store.View())
	s.push(map[string]string{"db/compose.yaml": stackOfServices("uploads: {}, cache: {}", "web: volumes: ['uploads:/uploads', 'cache:/cache'] | replicas: 3")})
	s.synced()
	s.healthy("db")
	now := serving(s.config.Store.View())
	if now["web.1"].Node != before["web.1"].Node || now["web.2"].Node != before["web.2"].Node || now["web.3"].Node != now["web.1"].Node {
		t.Errorf("the replicas run on %v, want the first two where they were, and the third with the first", replicas(s.config.Store.View(), "db"))
	}
}

func TestNoReplicaStartsEmptyWhileTheSharedVolumeAwaitsItsRestore(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.set("n1", "", func(n *swarm.Node) { n.Description.Level = swarm.Level })
	s.recordBackup("db/uploads")
	s.push(map[string]string{"db/compose.yaml": uploads("replicas: 2")})
	s.waits("db", "has no data, but a copy of it exists")
	view := s.config.Store.View()
	stack, _, err := s.manager.viewStack(t.Context(), view, "db")
	must(t, err)
	if s.manager.placer.HasRoom(view, stack, stack.Accepted.Services[0], 2, "n1") {
		t.Error("replica 2 could create the volume")
	}
}
