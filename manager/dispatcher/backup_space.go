package dispatcher

import (
	"bytes"
	"context"
	"io"

	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/swarm"
)

// BackupManifests writes the manifests of the backups that a node stores, one per line.
func (s *streams) BackupManifests(ctx context.Context, node swarm.NodeID, to io.Writer) error {
	_, err := s.download(ctx, node, wire.Open{Backup: &swarm.BackupRequest{Task: swarm.ReadManifests}}, to)
	return err
}

// AsideCopies returns the data of a volume that a node has set aside, newest first.
func (s *streams) AsideCopies(ctx context.Context, node swarm.NodeID, volume swarm.VolumeID) (copies []swarm.AsideCopy, err error) {
	var list bytes.Buffer
	if _, err = s.download(ctx, node, wire.Open{Backup: &swarm.BackupRequest{Volume: volume, Task: swarm.ListAside}}, &list); err == nil {
		err = codec.Decode(list.Bytes(), &copies)
	}
	return copies, err
}

// BackupSpace returns how many bytes of backups a node can still store.
func (s *streams) BackupSpace(ctx context.Context, node swarm.NodeID) (int64, error) {
	measured, err := callNode(ctx, s, node, wire.BackupRPC, &swarm.BackupRequest{Task: swarm.MeasureBackups})
	if err != nil {
		return 0, err
	}
	return measured.Free, nil
}
