package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
)

// ClearContainers removes the containers and networks of a node whose daemon is stopped. Volumes,
// images and cluster membership are kept, so the next daemon restarts the containers.
func ClearContainers(ctx context.Context, config Config) error {
	unlock, err := config.lock()
	if err != nil {
		return fmt.Errorf("remove containers: %w", err)
	}
	defer unlock()
	config.Log = slog.New(slog.DiscardHandler)
	if err := clearNode(ctx, config, false); err != nil {
		return fmt.Errorf("remove containers: %w", err)
	}
	return removeAll(config.RunDir)
}

// Clear removes all gitswarm state from a node whose daemon is stopped: containers, networks,
// volumes and the Raft log.
func Clear(ctx context.Context, config Config) error {
	unlock, err := config.lock()
	if err != nil {
		return fmt.Errorf("leave: %w", err)
	}
	defer unlock()
	config.Log = slog.New(slog.DiscardHandler)
	if err := clearNode(ctx, config, false); err != nil {
		return fmt.Errorf("leave: %w", err)
	}
	if err := config.forget(); err != nil { // must come first: after a crash here, the daemon must not start as a cluster member
		return fmt.Errorf("leave: %w", err)
	}
	return errors.Join(removeAll(config.RunDir), removeAll(config.DataDir))
}
