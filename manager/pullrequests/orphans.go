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

// removeOrphan removes a preview of the requested name whose source was removed, and waits until it is gone.
// It would block the name until it expires, because a repository that is added again is a new source. It is
// not adopted, as its data may be of another repository.
func (a *applier) removeOrphan(ctx context.Context) error {
	for deadline := time.Now().Add(orphanTimeout); ; a.view = a.Store.View() {
		orphans := slices.DeleteFunc(a.view.Previews(), func(r swarm.StackRecord) bool {
			_, watched := a.view.Source(r.Preview.Source)
			return watched || r.Preview.Name != a.order.Name
		})
		if len(orphans) == 0 {
			return nil
		}
		if time.Now().After(deadline) {
			text := fmt.Sprintf("stack %s of the removed source %s is still being removed", orphans[0].Name, orphans[0].Preview.Source)
			return failure.Conflict(text, "apply it again")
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
