package volumeops

import (
	"context"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// lateDrainMoves returns a controller that moves the implicit volumes that are first written after their node
// was drained. Redis, for example, saves its data on SIGTERM.
func (c *Controller) lateDrainMoves() controller.Controller {
	handled := c.store.Now().Add(-time.Minute) // the previous leader may have missed one
	reconcile := func(ctx context.Context, _ controller.Request) (time.Time, error) {
		view, since := c.store.View(), handled
		for _, node := range view.Nodes() {
			if node.Availability != swarm.NodeDrained || node.KeepsVolumes {
				continue
			}
			late := false
			for _, v := range view.VolumesOn(node.ID) {
				if v.Current() && v.Move == nil && v.Created.After(since) && isImplicit(view, v) {
					late, handled = true, laterOf(handled, v.Created)
				}
			}
			if late {
				c.log.Info("moving volumes that were written during a drain", "node", node.ID, "moves", c.MoveVolumesOff(ctx, node.ID, "the drain"))
			}
		}
		return time.Time{}, nil
	}
	return controller.Controller{Name: "late-drain-moves", Store: c.store, Reconcile: reconcile, Debounce: time.Second}
}

func laterOf(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

func isImplicit(view *store.View, v swarm.KeptVolume) bool {
	return slices.ContainsFunc(view.TasksOn(v.Node), func(t swarm.Task) bool {
		return slices.ContainsFunc(t.Implicit, func(m swarm.Mount) bool { return m.Source == string(v.ID) })
	})
}
