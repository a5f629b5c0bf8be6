package volumebackup

import (
	"context"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// fillTrigger starts to load a new preview's data at once, because the wait for the next tick can be longer than
// the copy. Resets, retries and the previews that a new leader finds are left to the ticks.
func (t *term) fillTrigger() controller.Controller {
	keys := func(changes store.Touched) []string {
		view := t.Store.View()
		unstarted := func(name swarm.StackName) bool {
			record, _ := view.Stack(name)
			return record.Preview != nil && len(view.Tasks(name)) == 0
		}
		if changes.Everything || !slices.ContainsFunc(changes.Stacks, unstarted) {
			return nil
		}
		return []string{controller.All}
	}
	reconcile := func(ctx context.Context, _ controller.Request) (time.Time, error) {
		t.fillPreviews(ctx, t.Store.View())
		return time.Time{}, nil
	}
	return controller.Controller{Name: "preview-data", Store: t.Store, Keys: keys, Reconcile: reconcile}
}
