package dispatcher

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/swarm"
)

// ImageCommand runs a command that needs no data stream on a node's image store.
func (s *streams) ImageCommand(ctx context.Context, node swarm.NodeID, command wire.ImageCommand) (wire.ImageResult, error) {
	if command.Action == wire.ImageCopy || command.Action == wire.ImagePrePull {
		defer s.AllowImage(node, command.Manifest)()
	}
	result, err := callNode(ctx, s, node, wire.ImageRPC, &command)
	if err != nil {
		return wire.ImageResult{}, err
	}
	return *result, nil
}

// ReadImageBlob copies a blob of an image from a node, without verifying it.
func (s *streams) ReadImageBlob(ctx context.Context, node swarm.NodeID, manifest swarm.Digest, blob swarm.ImageBlob, to io.Writer) error {
	a, err := s.open(ctx, node, wire.Open{Image: &wire.ImageCommand{Action: wire.BlobRead, Manifest: manifest, Blob: blob}}, 0)
	if err != nil {
		return err
	}
	defer a.close()
	defer context.AfterFunc(ctx, a.close)()
	for left := blob.Size; left > 0; {
		frame, err := syncStream{attached: a}.next()
		if err != nil {
			return cmp.Or(ctx.Err(), err)
		}
		if left -= int64(len(frame.Data)); left < 0 {
			return fmt.Errorf("node %q sent more than the %d bytes of blob %s", node, blob.Size, blob.Digest)
		}
		if _, err := to.Write(frame.Data); err != nil {
			return err
		}
	}
	return nil
}

// WriteImageBlob stores a blob on a node, which verifies it. If the node already has the blob, the
// content may be read only in part.
func (s *streams) WriteImageBlob(ctx context.Context, node swarm.NodeID, blob swarm.ImageBlob, from io.Reader) error {
	a, err := s.open(ctx, node, wire.Open{Image: &wire.ImageCommand{Action: wire.BlobWrite, Blob: blob}}, 0)
	if err != nil {
		return err
	}
	defer a.close()
	defer context.AfterFunc(ctx, a.close)()
	result := make(chan error, 1)
	go func() { // ends with the stream
		_, err := receive(a, wire.ImageRPC)
		result <- err
	}()
	for left := blob.Size; left > 0 && len(result) == 0; left -= wire.ChunkSize {
		chunk := make([]byte, min(left, wire.ChunkSize))
		if _, err := io.ReadFull(from, chunk); err != nil {
			return fmt.Errorf("read blob %s: %w", blob.Digest, err)
		}
		syncStream{attached: a}.send(&swarm.SyncFrame{Data: chunk})
	}
	return <-result
}
