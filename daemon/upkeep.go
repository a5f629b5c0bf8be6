package daemon

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// How often a manager looks after its disk, and how soon again if that did
// not succeed.
const (
	upkeepEvery = time.Hour
	upkeepAgain = 5 * time.Minute
)

// keepDisk keeps this manager's blobs complete and its old data keys few,
// whether it leads or not.
func (m *runningManager) keepDisk(ctx context.Context) error {
	for {
		wait := upkeepEvery
		if err := m.tidyDisk(ctx); err != nil && ctx.Err() == nil {
			m.config.Log.Warn("hourly cleanup of stored data failed; retrying", "err", err)
			wait = upkeepAgain
		}
		if sleep.For(ctx, wait) != nil {
			return nil
		}
	}
}

func (m *runningManager) tidyDisk(ctx context.Context) error {
	if _, err := m.awaitCluster(ctx); err != nil {
		return err
	}
	incomplete := m.Leader.KeepBlobs(ctx) // what is here is sealed anew nevertheless
	if err := m.git.Reseal(ctx); err != nil {
		return errors.Join(incomplete, err)
	}
	return errors.Join(incomplete, m.retireKeys(ctx))
}

// retireKeys seals anew what former data keys sealed, and forgets those that
// nothing needs any more: those from before autolock were on the disk in clear.
func (m *runningManager) retireKeys(ctx context.Context) error {
	keyring := m.now.keyring
	if len(keyring.Former()) == 0 {
		return nil
	}
	if err := m.now.self.Seal(keyring); err != nil {
		return err
	}
	if _, err := m.Blobs.Reseal(ctx); err != nil {
		return err
	}
	if err := m.Store.Snapshot(); err != nil {
		return err
	}
	gone, err := keyring.Retire(time.Now(), m.Blobs.Keys, m.Store.Keys)
	if err != nil {
		return fmt.Errorf("retire data keys: %w", err)
	}
	if gone > 0 {
		m.config.Log.Info("deleted old data keys", "keys", gone)
	}
	return nil
}
