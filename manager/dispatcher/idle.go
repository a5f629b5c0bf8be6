package dispatcher

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/previews"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// wakeTimeout limits the proposal that wakes idle previews. Nodes repeat the request if it fails.
const wakeTimeout = 5 * time.Second

// wakeQueue holds the idle previews that must be started because a node has received HTTP requests
// for them.
type wakeQueue struct {
	store  Store
	log    *slog.Logger
	stacks chan []swarm.StackName
}

func (w *wakeQueue) add(stacks []swarm.StackName) {
	select {
	case w.stacks <- stacks:
	default: // queue full; the node will retry
	}
}

// run wakes queued previews by writing to the log, until ctx is done.
func (w *wakeQueue) run(ctx context.Context) error {
	for {
		var stacks []swarm.StackName
		select {
		case <-ctx.Done():
			return ctx.Err()
		case stacks = <-w.stacks:
		}
		if stacks = previews.Wakes(w.store.View().Previews(), stacks); len(stacks) == 0 {
			continue
		}
		proposeCtx, cancel := context.WithTimeout(ctx, wakeTimeout)
		_, err := w.store.Propose(proposeCtx, store.Command{SetIdle: &store.SetIdle{Stacks: stacks, Why: "request received"}})
		cancel()
		if err != nil && ctx.Err() == nil {
			w.log.Warn("failed to wake idle previews; will retry", "stacks", stacks, "err", err)
		}
	}
}

// Quiet returns, for each of the preview stacks, the time since any node last received a request
// for it. It fails unless every ready node that serves routes responds.
func (s *streams) Quiet(ctx context.Context, stacks []swarm.StackName) ([]time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	view := s.store.View()
	include := func(node swarm.Node) bool { return isReady(node) && servesRoutes(view, node) }
	read := func(node swarm.NodeID) ([]time.Duration, error) { return callNode(ctx, s, node, wire.QuietRPC, stacks) }
	var shortest []time.Duration
	for _, r := range queryNodes(view.Nodes(), include, read) {
		if r.err == nil && len(r.value) != len(stacks) {
			r.err = fmt.Errorf("node %q %w", r.node, errOlderBuild)
		}
		if r.err != nil {
			return nil, fmt.Errorf("query idle time: %w", r.err)
		}
		if shortest == nil {
			shortest = r.value
		}
		for i, quiet := range r.value {
			shortest[i] = min(shortest[i], quiet)
		}
	}
	if shortest == nil {
		return nil, errors.New("query idle time: no node serves HTTP routes")
	}
	return shortest, nil
}
