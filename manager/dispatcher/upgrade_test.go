package dispatcher

import (
	"context"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestAsksANodeAboutABuildAndHearsItsAnswer(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		p := m.join("n1", wire.Held{})
		go func() {
			open, up := p.attach()
			_ = up.Send(&wire.UpFrame{Upgrade: &swarm.UpgradeAnswer{Version: "v2 at " + open.Upgrade.Binary}})
			_ = up.CloseSend()
		}()
		answer, err := m.dispatcher.Upgrade(t.Context(), "n1", swarm.UpgradeRequest{Binary: "/new", Install: true})
		if err != nil || answer.Version != "v2 at /new" {
			t.Errorf("the node answered %+v, %v", answer, err)
		}
	})
}

func TestAnAgentThatDoesNotKnowUpgradesIsToldApart(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		p := m.join("n1", wire.Held{})
		go func() {
			_, up := p.attach()
			_ = up.Send(&wire.UpFrame{Usage: []swarm.Usage{}}) // what it takes the question for
			_ = up.CloseSend()
		}()
		if answer, err := m.dispatcher.Upgrade(t.Context(), "n1", swarm.UpgradeRequest{}); err != nil || answer.Refused != cannotUpgrade {
			t.Errorf("the answer is %+v, %v", answer, err)
		}
	})
}

func TestANodeThatWasToldToInstallIsNotDownIfItsResponseIsLost(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		upgraded := m.join("n1", wire.Held{})
		// downAt reports whether n1 would be down at that time if it sent no more heartbeats.
		downAt := func(at time.Time) bool {
			d := m.dispatcher
			d.mu.Lock()
			defer d.mu.Unlock()
			return d.term != nil && d.term.presence.wrongStates(at)["n1"] == swarm.NodeDown
		}
		var restarted time.Time
		within(t, "a restart takes longer than a node may be silent", func() bool {
			restarted = time.Now().Add(restartGracePeriod)
			return downAt(restarted)
		})
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() {
			upgraded.attach()
			cancel() // the client's connection ends with the daemon
		}()
		if _, err := m.dispatcher.Upgrade(ctx, "n1", swarm.UpgradeRequest{Install: true}); err == nil {
			t.Fatal("there was a response")
		}
		if downAt(restarted) {
			t.Error("n1 is down while it restarts")
		}
	})
}
