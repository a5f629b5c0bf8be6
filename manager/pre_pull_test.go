package manager

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/internal/clusterimages"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// hangingPulls are agents whose pulls last until they are canceled or told to fail.
type hangingPulls struct {
	fakeCopier
	clusterimages.Agents
	fail            chan struct{}
	started, active atomic.Int32
	overLimit       atomic.Bool
}

func (h *hangingPulls) ImageCommand(ctx context.Context, _ swarm.NodeID, command wire.ImageCommand) (wire.ImageResult, error) {
	if command.Action != wire.ImagePrePull {
		return wire.ImageResult{}, errors.ErrUnsupported
	}
	if h.active.Add(1) > maxPrePulls {
		h.overLimit.Store(true)
	}
	defer h.active.Add(-1)
	h.started.Add(1)
	select {
	case <-ctx.Done():
	case <-h.fail:
	}
	return wire.ImageResult{}, errors.New("no image")
}

func TestPrePullsAreLimitedAndEndWithTheirRollout(t *testing.T) {
	const waiting = maxPrePulls + 2
	s, agents := newSite(t), &hangingPulls{fail: make(chan struct{})}
	s.config.Agents = agents
	s.lead()
	for i := range waiting {
		s.join(swarm.NodeID(fmt.Sprint("w", i)))
	}
	s.image("1")
	s.image("2")
	scale := fmt.Sprintf("    scale: %d\n", waiting+1)
	first := map[string]string{"shop/compose.yaml": web("1", scale)}
	s.push(first)
	s.healthy("shop")

	s.push(map[string]string{"shop/compose.yaml": monitoredForAnHour(web("2", scale))})
	s.until("the first nodes pull", func(*store.View) bool { return agents.started.Load() >= maxPrePulls })
	for range 3 {
		agents.fail <- struct{}{}
	}
	s.until("the remaining nodes pull", func(*store.View) bool { return agents.started.Load() >= waiting })

	s.push(first)
	s.healthy("shop")
	s.until("the pulls are canceled", func(*store.View) bool { return agents.active.Load() == 0 })
	if got := agents.started.Load(); got != waiting {
		t.Errorf("%d pulls were started, want one on each of %d nodes", got, waiting)
	}
	if agents.overLimit.Load() {
		t.Errorf("more than %d pulls ran at once", maxPrePulls)
	}
}

func TestOnlyNodesThatKeepTheirReplicasPrePullAnImageThatWorks(t *testing.T) {
	s := newSite(t)
	updated := &swarm.Task{Slot: 1, Node: "n1", Spec: "new", Status: swarm.TaskStatus{State: swarm.TaskStarting}}
	tasks := []*swarm.Task{updated, {Slot: 2, Node: "n1"}, {Slot: 20, Node: "next"}}
	for i, node := range []swarm.NodeID{"last", "drained", "excluded", "next"} {
		s.join(node)
		tasks = append(tasks, &swarm.Task{Slot: 10 - i, Node: node})
	}
	s.set("drained", "ana", func(n *swarm.Node) { n.Availability = swarm.NodeDrained })
	view, service := s.config.Store.View(), swarm.Service{Spec: "new", Constraints: []string{"node.id != excluded"}}

	if got := nodesAwaiting(view, service, tasks); got != nil {
		t.Errorf("%v pull before a new replica is healthy", got)
	}
	updated.Status.State = swarm.TaskHealthy
	if got, want := nodesAwaiting(view, service, tasks), []swarm.NodeID{"next", "last"}; !slices.Equal(got, want) {
		t.Errorf("%v pull, want %v", got, want)
	}
}
