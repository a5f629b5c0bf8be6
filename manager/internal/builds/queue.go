package builds

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// enqueue marks a build as wanted, and queues it unless it is in progress, has failed or is usable.
func (c *Controller) enqueue(ctx context.Context, request swarm.Build, wanted map[string]bool) error {
	view, now := c.Store.View(), c.Store.Now()
	if build, _ := view.Build(request.ID); Usable(view, build) {
		return nil
	}
	wanted[request.ID] = true
	for _, id := range request.Needs {
		if need, found := view.Build(id); found && !wanted[id] {
			if err := c.enqueue(ctx, need, wanted); err != nil {
				return err
			}
		}
	}
	return c.update(ctx, request.ID, func(b *swarm.Build) {
		switch {
		case b.ID == "" || b.State == swarm.BuildCanceled && b.Image.Manifest == "":
			*b = request
			b.State, b.Queued = swarm.BuildQueued, now
		case b.State == swarm.BuildCanceled, b.State == swarm.BuildSucceeded && !Usable(c.Store.View(), *b):
			b.State, b.Attempts = swarm.BuildQueued, 0
		}
		for _, service := range request.Services {
			if !slices.Contains(b.Services, service) {
				b.Services = append(slices.Clip(b.Services), service)
			}
		}
	})
}

// schedule cancels the builds that are not wanted and starts the others, production first. A build
// that an earlier leader left unfinished is started again.
func (c *Controller) schedule(ctx context.Context, wanted map[string]bool) (err error) {
	maps.DeleteFunc(c.attempts, func(id string, a *attempt) bool {
		a.released = a.done.Load()
		return a.released && (!wanted[id] || !time.Now().Before(a.retryAt))
	})
	view := c.Store.View() // shows the outcome of the attempts that were just removed
	queue := slices.DeleteFunc(view.Builds(), func(b swarm.Build) bool { return b.State.Ended() })
	slices.SortStableFunc(queue, func(a, b swarm.Build) int {
		return cmp.Or(trueFirst(!wanted[a.ID], !wanted[b.ID]), trueFirst(a.Preview == "", b.Preview == ""), a.Queued.Compare(b.Queued))
	})
	for _, build := range queue {
		switch a := c.attempts[build.ID]; {
		case a != nil && !wanted[build.ID]:
			a.stop()
		case a != nil:
		case !wanted[build.ID]:
			err = errors.Join(err, c.update(ctx, build.ID, c.markCanceled))
		default:
			err = errors.Join(err, c.tryStart(ctx, view, build))
		}
	}
	return err
}

func (c *Controller) markCanceled(b *swarm.Build) {
	b.State, b.Step, b.Error, b.Finished = swarm.BuildCanceled, "", "", c.Store.Now()
}

// tryStart starts a build, or records why it has to wait.
func (c *Controller) tryStart(ctx context.Context, state State, build swarm.Build) error {
	wait := func(reason string) error {
		return c.update(ctx, build.ID, func(b *swarm.Build) { b.State, b.Step, b.Error = swarm.BuildQueued, "", reason })
	}
	if state.ImageAvailable(build.Image.Manifest) { // only the second copy may be missing
		c.start(ctx, build, nil)
		return nil
	}
	if c.Images.Restoring(build.Image.Manifest) {
		return wait("")
	}
	for _, id := range build.Needs {
		if need, _ := state.Build(id); !Usable(state, need) {
			return wait("")
		}
	}
	var chosen []swarm.NodeID
	for _, platform := range build.Platforms {
		nodes, reason := eligibleNodes(state, build, platform)
		if len(nodes) == 0 {
			return wait(reason)
		}
		node := c.claim(build, nodes)
		if node == "" {
			return wait("")
		}
		chosen = append(chosen, node)
	}
	c.start(ctx, build, chosen)
	return nil
}

// claim returns the first free node, or "" if the build has to wait. A production build that finds
// no free node preempts a preview's build.
func (c *Controller) claim(build swarm.Build, nodes []swarm.Node) swarm.NodeID {
	var preview *attempt
	for _, node := range nodes {
		switch a := c.attemptOn(node.ID); {
		case a == nil:
			return node.ID
		case a.stopping: // the node is about to be free, and it is the better one
			return ""
		case a.build.Preview != "":
			preview = cmp.Or(preview, a)
		}
	}
	if preview != nil && build.Preview == "" {
		preview.stop()
	}
	return ""
}

// attemptOn returns the attempt that occupies a node. An attempt that ends during a pass of schedule
// keeps its node until the next pass, so that builds do not overtake each other.
func (c *Controller) attemptOn(node swarm.NodeID) *attempt {
	for _, a := range c.attempts {
		if !a.released && slices.Contains(a.nodes, node) {
			return a
		}
	}
	return nil
}
