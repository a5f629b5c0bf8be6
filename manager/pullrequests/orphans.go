package pullrequests

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	orphanTimeout = 20 * time.Second
	orphanPoll    = 250 * time.Millisecond
)

// awaitPredecessor waits until the stacks of an earlier preview of the requested name are gone. One that is
// accepted again during its removal would keep its volumes and generated variables.
//
// It first removes such a preview if its source was removed. That one would block the name until it expires,
// because a repository that is added again is a new source, and its data may be of another repository.
func (a *applier) awaitPredecessor(ctx context.Context) error {
	for deadline := time.Now().Add(orphanTimeout); ; a.view = a.Store.View() {
		orphans := slices.DeleteFunc(a.view.Previews(), func(r swarm.StackRecord) bool {
			_, watched := a.view.Source(r.Preview.Source)
			removed := r.Removing && r.Preview.Source == a.source.ID && len(a.current.Stacks) == 0
			return watched && !removed || r.Preview.Name != a.order.Name
		})
		if len(orphans) == 0 {
			return nil
		}
		if time.Now().After(deadline) {
			text := fmt.Sprintf("stack %s of an earlier preview with this name is still being removed", orphans[0].Name)
			return failure.Conflict(text, fmt.Sprintf("see `gitswarm ps %s`, and apply it again", orphans[0].Name))
		}
		if running := slices.DeleteFunc(orphans, func(r swarm.StackRecord) bool { return r.Removing }); len(running) > 0 {
			if _, err := a.removeStacks(ctx, running, a.by); err != nil {
				return err
			}
		}
		if err := sleep.For(ctx, orphanPoll); err != nil {
			return err
		}
	}
}
