package nodeagent

import (
	"context"
	"fmt"

	"github.com/gitswarm/gitswarm/nodeagent/runtime"
	"github.com/gitswarm/gitswarm/swarm"
)

// volumeSwapper is a Runtime that can set a volume's contents aside during a restore and put them
// back.
type volumeSwapper interface {
	SetAside(ctx context.Context, id swarm.VolumeID, name string) error // idempotent
	PutBack(ctx context.Context, id swarm.VolumeID, name string) error  // idempotent
	ForgetAside(id swarm.VolumeID, name string) error                   // idempotent
}

var _ volumeSwapper = (*runtime.Runtime)(nil)

// swapVolume performs a step of a restore.
func (a *Agent) swapVolume(ctx context.Context, request swarm.BackupRequest) error {
	volumes, ok := a.config.Runtime.(volumeSwapper)
	if !ok {
		return fmt.Errorf("the node's runtime does not support the volume operation %q", request.Task)
	}
	defer a.scanVolumes()
	switch request.Task {
	case swarm.SetAside:
		return volumes.SetAside(ctx, request.Volume, request.ID)
	case swarm.PutBack:
		return volumes.PutBack(ctx, request.Volume, request.ID)
	case swarm.ForgetAside:
		return volumes.ForgetAside(request.Volume, request.ID)
	}
	return fmt.Errorf("the node's version does not support the backup operation %q", request.Task)
}
