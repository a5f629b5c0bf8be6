package volumebackup

import (
	"cmp"
	"context"
	"fmt"

	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// purgePreviews deletes what restores have set aside in previews that were removed.
func (t *term) purgePreviews(ctx context.Context) error {
	for _, r := range t.Store.View().Restores() {
		view := t.Store.View()
		if !previewRemoved(view, r) || t.leftStagedCopy(r) {
			continue
		}
		gone := t.deleteOnNode(ctx, view, r.To, swarm.BackupRequest{Volume: r.Volume, ID: r.ID, Task: swarm.ForgetAside})
		for _, c := range copiesOf(view, r.Volume).OfKind(copies.Aside) {
			if c.Node == r.Node && r.Node != r.To {
				gone = t.deleteOnNode(ctx, view, c.Node, swarm.BackupRequest{Volume: r.Volume, ID: c.ID, Task: swarm.ForgetAside}) && gone
			}
		}
		if !gone {
			continue
		}
		if _, err := t.propose(ctx, store.Command{DropRestore: &r}); err != nil {
			return fmt.Errorf("delete restore %s of volume %s: %w", r.ID, r.Volume, err)
		}
	}
	return nil
}

// filledPreview returns the Staging.Preview of a restore, or "" if its volume is not a preview's.
func filledPreview(view *store.View, r swarm.Restore) string {
	if record, _ := view.Stack(r.Service.Stack()); record.Preview != nil && view.VolumeOwner(r.Volume) == record.Name {
		return cmp.Or(record.LogKey, string(record.Name))
	}
	return ""
}

func previewRemoved(view *store.View, r swarm.Restore) bool {
	if r.Staging.Preview == "" || !r.Phase.Ended() {
		return false
	}
	record, _ := view.Stack(r.Service.Stack())
	return record.Leaves() || cmp.Or(record.LogKey, string(record.Name)) != r.Staging.Preview
}
