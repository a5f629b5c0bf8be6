package dispatcher

import (
	"testing"

	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestNodeMayRequestOnlyTheImagesThatItNeeds(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newTrio(t)
		leader := c.leader()
		var agent *puppet
		within(t, "a follower accepts an agent", func() bool {
			var err error
			agent, err = c.followers()[0].tryJoin("w1", wire.Held{})
			return err == nil
		})
		leader.spec = leader.put(swarm.TaskSpec{Manifest: "own"})
		own := leader.task("shop/web.1.a", "w1")
		leader.spec = leader.put(swarm.TaskSpec{Manifest: "private"})
		leader.decide(store.Decide{Decision: swarm.Decision{Create: []swarm.Task{own, leader.task("shop/web.2.b", "w2")}}})

		check := func(what string, manifest swarm.Digest, allowed bool) {
			t.Helper()
			_, err := agent.client.FindImagePeer(t.Context(), wire.ImagePeerRequest{Session: agent.welcome.Session, Node: "w2", Manifest: manifest})
			if (err == nil) != allowed {
				t.Errorf("%s: got error %v, want allowed=%t", what, err, allowed)
			}
		}
		check("its task's image", "own", true)
		check("another node's image", "private", false)
		revoke := leader.dispatcher.AllowImage("w1", "private")
		check("with permission", "private", true)
		revoke()
		check("after the permission", "private", false)
		defer leader.dispatcher.AllowImage("w1", "own")()
		leader.propose(store.Command{RemoveNode: new(swarm.NodeID("w1"))})
		check("a removed node", "own", false)
	})
}
