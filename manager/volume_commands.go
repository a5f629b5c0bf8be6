package manager

import (
	"context"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/swarm"
)

// volumeCommands lists the methods of volumeops.Controller that are also Manager's. Embedding the
// controller itself would make all its other methods public too.
type volumeCommands interface {
	AbandonCopies(ctx context.Context, id swarm.VolumeID, slots swarm.SlotSet, by string) error
	AbandonDirectory(ctx context.Context, path string, node swarm.NodeID, by string) (swarm.NodeID, error)
	AdoptDirectory(ctx context.Context, dir hostdir.Directory, stack swarm.StackName, by string) (hostdir.Adoption, error)
	AdoptVolume(ctx context.Context, id swarm.VolumeID, node swarm.NodeID, by string) (swarm.NodeID, error)
	CreateVolume(ctx context.Context, name string, node swarm.NodeID, opts map[string]string, by string) (swarm.KeptVolume, error)
	MustStop(ctx context.Context, node swarm.NodeID) []string
	DrainKeepingVolumes(ctx context.Context, node swarm.NodeID, by string) error
	KeepRunning(ctx context.Context, node swarm.NodeID, stops []string) []string
	LeftBehind(ctx context.Context, node swarm.NodeID, stops []string) []string
	PlanDrainMoves(ctx context.Context, node swarm.NodeID, avoid []swarm.NodeID, stops []string) (moves, remaining []string)
	MoveVolumesOff(ctx context.Context, node swarm.NodeID, by string) (lines []string)
	CancelDrainMoves(ctx context.Context, node swarm.NodeID, by string) error
	MoveSlot(ctx context.Context, id swarm.VolumeID, slot int, from, to swarm.NodeID, by string) ([]swarm.VolumeID, error)
	MoveVolume(ctx context.Context, id swarm.VolumeID, from, to swarm.NodeID, by string) ([]swarm.VolumeID, error)
	StopMove(ctx context.Context, id swarm.VolumeID, by string) error
	StopMoveFrom(ctx context.Context, id swarm.VolumeID, node swarm.NodeID, by string) error
	SyncVolume(ctx context.Context, id swarm.VolumeID, node swarm.NodeID) (swarm.StandbyCopy, error)
	FailOverVolume(ctx context.Context, id swarm.VolumeID, node swarm.NodeID, options control.FailoverOptions, by string) (control.FailoverPlan, error)
	RemoveCopy(ctx context.Context, id swarm.VolumeID, node swarm.NodeID, by string) (string, error)
	ReleaseVolume(ctx context.Context, id swarm.VolumeID, node swarm.NodeID, by string) error
	RemoveVolume(ctx context.Context, id swarm.VolumeID, node swarm.NodeID, by string) error
	PurgeVolume(ctx context.Context, id swarm.VolumeID, node swarm.NodeID, by string) error
}

func (l *leader) moveVolumes(ctx context.Context) error       { return l.volumes.RunMoves(ctx) }
func (l *leader) keepStandbyCopies(ctx context.Context) error { return l.volumes.RunStandby(ctx) }
