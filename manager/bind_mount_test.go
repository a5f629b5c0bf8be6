package manager

import (
	"fmt"
	"testing"

	"github.com/gitswarm/gitswarm/internal/hostdir"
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

func TestHostDirectoryKeepsItsBackupsThroughARename(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.set("n1", "", func(n *swarm.Node) { n.Description.Level = swarm.Level })
	file := web("1", "    volumes: [/srv/files:/files]\n")
	s.push(map[string]string{"shop/compose.yaml": file})
	s.healthy("shop")
	const id = "shop/@srv@files"
	now := s.config.Store.Now()
	s.propose(store.Command{PutBackup: &swarm.Backup{Volume: id, ID: "b", Service: "shop/web", Node: "n1", Began: now, Ended: now}})
	for _, step := range []struct{ name, was swarm.StackName }{{"store", "shop"}, {"mall", "store"}, {"shop", "mall"}} {
		s.pushAndSync(map[string]string{"shop/compose.yaml": fmt.Sprintf("name: %s\nx-gitswarm: {was: %s}\n%s", step.name, step.was, file)})
		s.healthy(step.name)
		view := s.config.Store.View()
		if got := view.ResolveVolume(hostdir.VolumeID(step.name, "/srv/files")); got != id {
			t.Errorf("the directory of %s has the ID %s, which has no backups", step.name, got)
		}
		if view.ResolveVolume(hostdir.VolumeID(step.was, "/srv/files")) == id {
			t.Errorf("a new stack %s would share the backups", step.was)
		}
		if records := view.HostVolumes(); len(records) != 1 || records[0].ID != id || len(view.CopiesOf(id)) != 1 {
			t.Errorf("%s has the records %+v", step.name, records)
		}
	}
}
