package manager

import (
	"testing"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestServiceStaysOnNodeOfBindMount(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.image("2")
	bindMount := "    volumes: [\"/srv/pg:/data\"]\n"
	s.push(map[string]string{"shop/compose.yaml": web("1", bindMount)})
	s.healthy("shop")
	onOriginalNode := func(v *store.View) bool { return replicas(v, "shop")["n1"] == 1 }

	s.push(map[string]string{"blog/compose.yaml": served("replicas: 3")})
	s.healthy("blog")
	s.join("n2") // an empty node
	s.push(map[string]string{"shop/compose.yaml": web("2", bindMount), "blog/compose.yaml": served("replicas: 3")})
	s.synced()
	s.healthy("shop")
	if !onOriginalNode(s.config.Store.View()) {
		t.Errorf("a commit moved the service: %v", replicas(s.config.Store.View(), "shop"))
	}

	must(t, s.manager.Scale(t.Context(), "shop", map[string]int{"web": 0}, "ana"))
	s.until("shop has no live tasks", func(v *store.View) bool {
		for _, task := range v.Tasks("shop") {
			if task.Status.State.Live() {
				return false
			}
		}
		return true
	})
	must(t, s.manager.Scale(t.Context(), "shop", map[string]int{"web": 1}, "ana"))
	s.until("shop is running again", func(v *store.View) bool { return total(replicas(v, "shop")) == 1 })
	if !onOriginalNode(s.config.Store.View()) {
		t.Errorf("scaling to 0 and back moved the service: %v", replicas(s.config.Store.View(), "shop"))
	}
	if moves, err := s.manager.Rebalance(t.Context(), "shop", "ana"); err != nil || moves[swarm.ServiceID("shop/web")] > 0 {
		t.Errorf("Rebalance = %v, %v; want no moves", moves, err)
	}
}

func TestRenamedStackGivesItsHostDirectoryOneName(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.set("n1", "", func(n *swarm.Node) { n.Description.Level = swarm.Level })
	file := web("1", "    volumes: [/srv/files:/files]\n")
	s.push(map[string]string{"shop/compose.yaml": file})
	s.healthy("shop")
	now := s.config.Store.Now()
	s.propose(store.Command{PutBackup: &swarm.Backup{Volume: "shop/@srv@files", ID: "b", Service: "shop/web", Node: "n1", Began: now, Ended: now}})
	s.pushAndSync(map[string]string{"shop/compose.yaml": "name: store\nx-gitswarm: {was: shop}\n" + file})
	s.healthy("store")
	if name := s.config.Store.View().VolumeName("shop/@srv@files"); name != "shop/@srv@files" {
		t.Errorf("the old backups are now named %s, which hides the directory's new ones", name)
	}
}
