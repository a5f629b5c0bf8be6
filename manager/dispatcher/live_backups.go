package dispatcher

import (
	"context"
	"io"

	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/swarm"
)

// PackLive writes an archive of a crash-consistent snapshot of a volume, and returns the digest of its files.
func (s *streams) PackLive(ctx context.Context, node swarm.NodeID, volume swarm.VolumeID, to io.Writer) (swarm.Digest, error) {
	return s.download(ctx, node, wire.Open{Backup: &swarm.BackupRequest{Volume: volume, Task: swarm.PackLive}}, to)
}

// HasFiles reports whether a volume has any file.
func (s *streams) HasFiles(ctx context.Context, node swarm.NodeID, volume swarm.VolumeID) (bool, error) {
	found, err := callNode(ctx, s, node, wire.BackupRPC, &swarm.BackupRequest{Volume: volume, Task: swarm.FindFiles})
	return err == nil && found.Size > 0, err
}
