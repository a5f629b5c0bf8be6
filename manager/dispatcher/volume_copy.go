package dispatcher

import (
	"context"
	"io"

	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/swarm"
)

// TransferCopy atomically creates a volume on a node from a copy on the same or another node. The copy
// is not changed, and the result is verified against its digest.
func (s *streams) TransferCopy(ctx context.Context, from copies.Copy, node swarm.NodeID, into swarm.VolumeID) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	reader, writer := io.Pipe()
	var files swarm.Digest // set before the pipe ends
	packed := make(chan struct{})
	go func() {
		defer close(packed)
		var err error
		files, err = s.download(ctx, from.Node, wire.Open{Backup: &swarm.BackupRequest{Volume: from.Volume, ID: from.ID, Task: swarm.PackCopy}}, writer)
		writer.CloseWithError(err)
	}()
	_, err := s.upload(ctx, node, wire.Open{Volume: &swarm.VolumeRequest{Volume: into, Take: true}}, reader, func(swarm.Digest) swarm.Digest { return files })
	cancel()
	<-packed
	return err
}
