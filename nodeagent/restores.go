package nodeagent

import (
	"context"
	"fmt"

	"github.com/gitswarm/gitswarm/swarm"
)

// swapVolume performs a step of a restore.
func (a *Agent) swapVolume(ctx context.Context, request swarm.BackupRequest) error {
	volumes := a.runtime
	defer a.scanVolumes()
	switch request.Task {
	case swarm.SwitchToStaged:
		if request.Undo != "" {
			return volumes.SwitchToAside(ctx, request.Volume, request.ID, request.Undo, request.Stamp)
		}
		return volumes.SwitchToStaged(ctx, request.Volume, request.ID, request.Stamp)
	case swarm.CompleteStaged:
		return volumes.CompleteStaged(ctx, request.Volume, request.ID, request.Directories)
	case swarm.DiscardStaged:
		return volumes.DiscardStaged(ctx, request.Volume, request.ID, request.Stamp)
	case swarm.KeepSeed:
		return volumes.KeepSeed(ctx, request.Volume, request.ID, request.Seed)
	case swarm.CopySeed:
		return volumes.CopySeed(ctx, request.Volume, request.ID, request.From, request.Seed)
	case swarm.SetAside:
		return volumes.SetAside(ctx, request.Volume, request.ID)
	case swarm.PutBack:
		return volumes.PutBack(ctx, request.Volume, request.ID)
	case swarm.ForgetAside:
		return volumes.ForgetAside(request.Volume, request.ID)
	}
	return fmt.Errorf("the node's version does not support the backup operation %q", request.Task)
}
