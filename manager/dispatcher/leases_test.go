package dispatcher

import (
	"errors"
	"slices"
	"testing"

	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestLeaseIsGrantedThroughAFollowerWhileTheVolumeIsOnTheNode(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newTrio(t)
		leader, follower := c.leader(), c.followers()[0]
		var agent *puppet
		within(t, "the follower accepts an agent", func() bool {
			var err error
			agent, err = follower.tryJoin("w1", wire.Held{})
			return err == nil
		})
		leader.spec = leader.put(swarm.TaskSpec{Leased: true, Mounts: []swarm.Mount{{Kind: swarm.MountVolume, Source: "data"}}})
		here, elsewhere := leader.task("shop/web.1.a", "w1"), leader.task("shop/web.1.b", "w2")
		volume := swarm.KeptVolume{ID: "shop/data", Node: "w1"}
		leader.decide(store.Decide{Decision: swarm.Decision{Create: []swarm.Task{here, elsewhere}}, Volumes: []swarm.KeptVolume{volume}})

		granted := func() []swarm.TaskID {
			t.Helper()
			request := wire.LeaseRequest{Session: agent.welcome.Session, Node: "w2", Tasks: []swarm.TaskID{here.ID, elsewhere.ID}}
			response, err := agent.client.RenewLeases(t.Context(), request)
			if err != nil {
				t.Fatal(err)
			}
			return response.Granted
		}
		if got := granted(); !slices.Equal(got, []swarm.TaskID{here.ID}) {
			t.Errorf("granted %v, want only the node's own task %s", got, here.ID)
		}
		leader.propose(store.Command{DropVolumes: []swarm.KeptVolume{volume}})
		if got := granted(); len(got) > 0 {
			t.Errorf("granted %v after the volume left the node, want none", got)
		}

		// A restore has put the volume on w2, while w1 may still be writing.
		leader.decide(store.Decide{Volumes: []swarm.KeptVolume{{ID: volume.ID, Node: "w2"}}})
		grantedElsewhere := func() bool {
			t.Helper()
			response, err := leader.dispatcher.GrantLeases(t.Context(), wire.LeaseRequest{Node: "w2", Tasks: []swarm.TaskID{elsewhere.ID}})
			if err != nil {
				t.Fatal(err)
			}
			return len(response.Granted) > 0
		}
		if grantedElsewhere() {
			t.Error("w2 got a lease before that of w1 had expired")
		}
		leader.propose(store.Command{DropVolumes: leader.store.View().DroppedVolumes()})
		if !grantedElsewhere() {
			t.Error("w2 got no lease after w1 had given up the volume")
		}
	})
}

func TestNewWriterWaitsForTheLeaseOfARemovedNode(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newTrio(t)
		leader := c.leader()
		within(t, "the leader accepts an agent", func() bool {
			_, err := leader.tryJoin("w1", wire.Held{})
			return err == nil
		})
		leader.spec = leader.put(swarm.TaskSpec{Leased: true, Mounts: []swarm.Mount{{Kind: swarm.MountVolume, Source: "data"}}})
		task := leader.task("shop/web.1.b", "w2")
		leader.decide(store.Decide{Decision: swarm.Decision{Create: []swarm.Task{task}}, Volumes: []swarm.KeptVolume{{ID: "shop/data", Node: "w2"}}})
		granted := func(node swarm.NodeID) bool {
			t.Helper()
			response, err := leader.dispatcher.GrantLeases(t.Context(), wire.LeaseRequest{Node: node, Tasks: []swarm.TaskID{task.ID}})
			if err != nil {
				t.Fatal(err)
			}
			return len(response.Granted) > 0
		}
		granted("w1")
		if !granted("w2") {
			t.Fatal("w2 got no lease")
		}
		leader.propose(store.Command{RemoveNode: new(swarm.NodeID("w1"))})
		if granted("w2") {
			t.Error("a task could start before the lease of a removed node had expired")
		}
	})
}

func TestLeaderWithoutAQuorumGrantsNoLease(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newTrio(t)
		old := c.leader()
		c.board.cut(old.name())
		if _, err := old.dispatcher.GrantLeases(t.Context(), wire.LeaseRequest{Node: "w1"}); err == nil {
			t.Error("a lease was granted")
		}
	})
}

func TestCommandOfAnotherTermIsRefused(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		term, err := m.store.ConfirmTerm(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		command := store.Command{Term: term - 1, PutRegistry: &swarm.Registry{Host: "registry.example"}}
		if _, err := m.store.Propose(t.Context(), command); !errors.Is(err, store.ErrStale) {
			t.Errorf("a command of the previous term: %v, want ErrStale", err)
		}
		command.Term = term
		m.propose(command)
	})
}
