package dispatcher

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestAsksANodeAboutABuildAndHearsItsAnswer(t *testing.T) {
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
}

func TestAnAgentThatDoesNotKnowUpgradesIsToldApart(t *testing.T) {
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
}

func TestANodeThatWasToldToInstallIsNotDownIfItsResponseIsLost(t *testing.T) {
	c := newTrio(t)
	leader := c.leader()
	upgraded, dead := leader.join("n1", wire.Held{}), leader.join("n2", wire.Held{})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	go func() {
		upgraded.attach()
		cancel() // the client's connection ends with the daemon
	}()
	if _, err := leader.dispatcher.Upgrade(ctx, "n1", swarm.UpgradeRequest{Install: true}); err == nil {
		t.Fatal("there was a response")
	}
	upgraded.mute()
	time.Sleep(beat) // so that n1 is silent for longer
	dead.mute()
	within(t, "n2 is down", func() bool { return slices.Contains(leader.downs(), "n2") })
	if slices.Contains(leader.downs(), "n1") {
		t.Error("n1 is down while it restarts")
	}
}
