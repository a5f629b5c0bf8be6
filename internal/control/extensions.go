package control

import (
	"context"

	"github.com/gitswarm/gitswarm/swarm"
)

// These interfaces extend released interfaces of package api, which cannot gain methods. They are
// declared here so that their implementations, which must not import api, can be checked against
// them at compile time.

// SourcePurger is an api.Sources that can remove a source with everything that belongs to it.
type SourcePurger interface {
	PurgeSource(ctx context.Context, source swarm.SourceID, dryRun bool, by string) (SourcePurge, error)
}

// VolumePurger is an api.Volumes that can delete a volume without setting its data aside.
type VolumePurger interface {
	PurgeVolume(ctx context.Context, volume swarm.VolumeID, node swarm.NodeID, by string) error
}

// Undoer is an api.Backups that can bring back or delete data that was set aside.
type Undoer interface {
	BeginUndo(ctx context.Context, request AsideRequest, by string) (swarm.Restore, error)
	PurgeAside(ctx context.Context, request AsideRequest) (purged int, err error)
}

// VolumeNamer is an api.View that has the names of volumes that were renamed or handed over.
type VolumeNamer interface {
	VolumeNames() []swarm.VolumeName
}
