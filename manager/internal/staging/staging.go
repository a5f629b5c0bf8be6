// Package staging declares what a staged restore needs from the manager, so that both sides are
// checked at compile time. Package volumebackup does the restoring.
package staging

import (
	"context"

	"github.com/gitswarm/gitswarm/swarm"
)

// Tasks runs a service on the staged copy of a restore.
type Tasks interface {
	// PlaceRestore returns a node for the restore, or checks r.To if that is set.
	PlaceRestore(ctx context.Context, r swarm.Restore, service swarm.Service) (swarm.NodeID, error)
	PullImage(ctx context.Context, node swarm.NodeID, service swarm.Service) error
	// StartRestoreTask creates a task on r.To. An idle task does not run the service's program.
	StartRestoreTask(ctx context.Context, r swarm.Restore, service swarm.Service, idle bool) (swarm.TaskID, error)
}
