package volumebackup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// recordDrill stores the result of a finished drill in its backup's record. It is idempotent. A
// drill that was canceled or interrupted says nothing about the backup, so the previous result stays.
func (t *term) recordDrill(ctx context.Context, r swarm.Restore) error {
	recorded := slices.ContainsFunc(t.Store.View().BackupsOf(r.Volume), func(b swarm.Backup) bool {
		return b.ID == r.Backup && b.Drill.Began.Equal(r.Staging.Began)
	})
	if recorded || r.Staging.Failure != "" {
		return nil
	}
	drill := swarm.Drill{Began: r.Staging.Began, Ended: t.Store.Now(), Problem: r.Problem, Output: r.Staging.Output}
	_, err := t.propose(ctx, store.Command{AmendBackup: &store.AmendBackup{Volume: r.Volume, ID: r.Backup, Drill: &drill}})
	if err != nil && !errors.Is(err, store.ErrNotFound) {
		return fmt.Errorf("record restore drill of backup %s of volume %s: %w", r.Backup, r.Volume.Shown(), err)
	}
	return nil
}
