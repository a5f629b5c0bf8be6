package backuptarget

import (
	"context"
	"errors"
	"fmt"

	"github.com/gitswarm/gitswarm/internal/backupkey"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// clusterKey returns the key of the backups on nodes, and records that an operator has it.
func (t Targets) clusterKey(ctx context.Context) (string, error) {
	view := t.Store.View()
	cluster, _ := view.Cluster()
	key, ok := backupkey.Of(cluster)
	if !ok {
		return "", errors.New("the cluster has no backup key yet; try again")
	}
	if record := view.StateBackup(swarm.NoBackupTarget); !record.KeySaved && t.Store.Speaks(swarm.DefaultsLevel) {
		record.KeySaved = true
		if _, err := t.Store.Propose(ctx, store.Command{PutStateBackup: &record}); err != nil {
			return "", fmt.Errorf("record that the backup key was saved: %w", err)
		}
	}
	return key.Secret(), nil
}
