package turns

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestFlappingNodeTakesLongerToSettle(t *testing.T) {
	ready := swarm.Node{ID: "n1", State: swarm.NodeReady, Availability: swarm.NodeActive}
	down := swarm.Node{ID: "n1", State: swarm.NodeDown, Availability: swarm.NodeActive}
	queue, now := New(), time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, step := range []struct{ after, want time.Duration }{
		{0, settleTime}, {time.Minute, 2 * settleTime}, {time.Minute, 4 * settleTime}, {time.Hour, settleTime},
	} {
		now = now.Add(step.after)
		queue.noteNode(ready, down, now)
		queue.noteNode(down, ready, now)
		if got := queue.Settling()["n1"].Sub(now); got != step.want {
			t.Errorf("after %s the node settles in %s, want %s", step.after, got, step.want)
		}
	}
}

func TestOnlyAnArrivalWakesStacksThatShare(t *testing.T) {
	ready := swarm.Node{ID: "n1", State: swarm.NodeReady, Availability: swarm.NodeActive}
	queue, now := New(), time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	queue.NoteSharing("shop", true)
	queue.NoteSharing("blog", false)

	renewed := ready
	renewed.Renewals++
	if queue.noteNode(ready, renewed, now); queue.Deadlines.Due(now.Add(time.Hour)) != "" {
		t.Error("a new certificate requeued a stack")
	}
	queue.noteNode(swarm.Node{}, ready, now)
	if first, second := queue.Deadlines.Due(now.Add(settleTime)), queue.Deadlines.Due(now.Add(time.Hour)); first != "shop" || second != "" {
		t.Errorf("a new node requeued %q and %q", first, second)
	}
}
