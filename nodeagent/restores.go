package nodeagent

import (
	"context"
	"fmt"

	"github.com/gitswarm/gitswarm/nodeagent/runtime"
	"github.com/gitswarm/gitswarm/swarm"
)

// volumeSwapper is a Runtime that can replace a volume's contents during a restore. All of its
// methods can be repeated after they have succeeded.
type volumeSwapper interface {
	SetAside(ctx context.Context, id swarm.VolumeID, name string) error
	PutBack(ctx context.Context, id swarm.VolumeID, name string) error
	ForgetAside(id swarm.VolumeID, name string) error
	SwitchToStaged(ctx context.Context, id swarm.VolumeID, restore string, stamp swarm.VolumeStamp) error
	CompleteStaged(ctx context.Context, id swarm.VolumeID, restore string, restored []string) error
	DiscardStaged(ctx context.Context, id swarm.VolumeID, restore string, stamp swarm.VolumeStamp) error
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
	case swarm.SwitchToStaged:
		if aside, can := volumes.(undoer); request.Undo != "" && can {
			return aside.SwitchToAside(ctx, request.Volume, request.ID, request.Undo, request.Stamp)
		} else if request.Undo != "" {
			return errNoUndo
		}
		return volumes.SwitchToStaged(ctx, request.Volume, request.ID, request.Stamp)
	case swarm.CompleteStaged:
		return volumes.CompleteStaged(ctx, request.Volume, request.ID, request.Directories)
	case swarm.DiscardStaged:
		return volumes.DiscardStaged(ctx, request.Volume, request.ID, request.Stamp)
	case swarm.SetAside:
		return volumes.SetAside(ctx, request.Volume, request.ID)
	case swarm.PutBack:
		return volumes.PutBack(ctx, request.Volume, request.ID)
	case swarm.ForgetAside:
		return volumes.ForgetAside(request.Volume, request.ID)
	}
	return fmt.Errorf("the node's version does not support the backup operation %q", request.Task)
}
