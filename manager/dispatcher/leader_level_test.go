package dispatcher

import (
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestAgentOnFollowerTracksLeaderLevel(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newTrio(t)
		leader, follower := c.leader(), c.followers()[0]
		id := swarm.NodeID(leader.name())
		recorded := func(level int) {
			t.Helper()
			leader.joinAs(id, level)
			within(t, "the follower knows the leader's level", func() bool {
				node, _ := follower.store.View().Node(id)
				return node.Description.Level == level
			})
		}

		recorded(7)
		upgraded, old := follower.joinAs("n1", swarm.Level), follower.joinAs("n2", 7)
		if upgraded.welcome.LeaderLevel != 7 {
			t.Errorf("welcome.LeaderLevel = %d, want 7", upgraded.welcome.LeaderLevel)
		}
		recorded(swarm.Level)
		within(t, "the upgraded agent is disconnected", func() bool { return upgraded.ended() != nil })
		if again := follower.joinAs("n1", swarm.Level); again.welcome.LeaderLevel != swarm.Level || old.ended() != nil {
			t.Errorf("after reconnecting: LeaderLevel = %d, old agent's session error = %v", again.welcome.LeaderLevel, old.ended())
		}
	})
}

func TestNodesReregisterAfterLastManagerUpgrade(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newTrio(t)
		leader, last := c.leader(), swarm.NodeID(c.followers()[0].name())
		leader.joinAs(last, 7)
		worker := leader.joinAs("n1", swarm.Level)
		leader.joinAs(last, swarm.Level)
		within(t, "the worker is disconnected", func() bool { return worker.ended() != nil })
	})
}
