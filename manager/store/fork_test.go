package store

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestForkAndOriginalDoNotSeeEachOthersCommands(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	keyring, err := seal.Create(filepath.Join(t.TempDir(), "keys"))
	check(err)
	original, err := Open(Config{Dir: t.TempDir(), Node: "m1", Keyring: keyring})
	check(err)
	defer original.Close()
	<-original.Leading()
	propose := func(s *Store, c Command) {
		t.Helper()
		_, err := s.Propose(t.Context(), c)
		check(err)
	}
	create := func(s *Store, id swarm.TaskID) {
		t.Helper()
		record, _ := s.View().Stack("shop")
		task := swarm.Task{ID: id, Service: "shop/web", Slot: 1, Node: "m1", Desired: swarm.DesiredRun}
		propose(s, Command{Decide: &Decide{Decision: swarm.Decision{Stack: "shop", Version: record.Version, Create: []swarm.Task{task}}}})
	}
	propose(original, Command{PutNode: &swarm.Node{ID: "m1", State: swarm.NodeReady}})
	propose(original, Command{AcceptStacks: &AcceptStacks{Stacks: []AcceptStack{{Name: "shop", Head: swarm.Rendered{Revision: "main@sha1:1", Content: "sha256:1"}}}}})
	for _, id := range []swarm.TaskID{"shop/web.1.a", "shop/web.1.b", "shop/web.1.c"} { // the node's list has spare capacity
		create(original, id)
	}

	fork, err := original.Fork()
	check(err)
	create(original, "shop/web.1.original")
	create(fork.Store, "shop/web.1.fork")
	propose(fork.Store, Command{PutNode: &swarm.Node{ID: "m1", State: swarm.NodeDown}})

	for want, s := range map[swarm.TaskID]*Store{"shop/web.1.original": original, "shop/web.1.fork": fork.Store} {
		view := s.View()
		for _, tasks := range [][]swarm.Task{view.AllTasks(), view.Tasks("shop"), view.TasksOn("m1")} {
			if len(tasks) != 4 || tasks[3].ID != want {
				t.Errorf("tasks = %+v, want the three common ones and %s", tasks, want)
			}
		}
	}
	if node, _ := original.View().Node("m1"); node.State != swarm.NodeReady {
		t.Errorf("the original's node is %s", node.State)
	}
	later := fork.Store.Now().Add(time.Hour)
	if fork.SetNow(later); !fork.Store.Now().Equal(later) || !original.Now().Before(later) {
		t.Errorf("the fork's time is %s and the original's %s; want only the fork's at %s", fork.Store.Now(), original.Now(), later)
	}
}
