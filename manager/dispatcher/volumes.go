package dispatcher

import (
	"context"
	"errors"
	"fmt"
	"io"

	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/swarm"
)

// MeasureVolume returns the size of a volume on a node (zero if it does not exist there) and the
// free space for volumes, both in bytes.
func (s *streams) MeasureVolume(ctx context.Context, node swarm.NodeID, volume swarm.VolumeID) (size, free int64, err error) {
	measured, err := callNode(ctx, s, node, wire.VolumeRPC, &swarm.VolumeRequest{Volume: volume, Measure: true})
	if err != nil {
		return 0, 0, fmt.Errorf("measure volume %s: %w", volume, err)
	}
	return measured.Size, measured.Free, nil
}

// Pull pulls an image on a node.
func (s *streams) Pull(ctx context.Context, node swarm.NodeID, request swarm.PullRequest) error {
	defer s.AllowImage(node, request.Manifest)()
	_, err := callNode(ctx, s, node, wire.PullRPC, &request)
	return err
}

// CopyVolume copies a volume from one node to another; it appears on the target atomically.
// progress is called with the number of bytes on disk copied so far and then, with checked set, the
// number verified.
func (s *streams) CopyVolume(ctx context.Context, volume swarm.VolumeID, from, to swarm.NodeID, progress func(checked bool, bytes int64)) error {
	dst, err := s.open(ctx, to, wire.Open{Volume: &swarm.VolumeRequest{Volume: volume, Take: true}}, 0)
	if err != nil {
		return fmt.Errorf("copy volume %s: %w", volume, err)
	}
	defer dst.close()
	src, err := s.open(ctx, from, wire.Open{Volume: &swarm.VolumeRequest{Volume: volume}}, 0)
	if err != nil {
		return fmt.Errorf("copy volume %s: %w", volume, err)
	}
	defer src.close()

	group, ctx := errgroup.WithContext(ctx)
	defer context.AfterFunc(ctx, func() { src.close(); dst.close() })()
	group.Go(func() error { return forwardVolume(src, dst, progress) })
	group.Go(func() error { return awaitCopy(dst, progress) })
	if err := group.Wait(); err != nil {
		return fmt.Errorf("copy volume %s: %w", volume, err)
	}
	return nil
}

// forwardVolume relays the volume archive from src to dst.
func forwardVolume(src, dst *attached, progress func(bool, int64)) error {
	for {
		frame, err := receive(src, wire.VolumeRPC)
		if err != nil {
			return err
		}
		progress(false, frame.Done)
		if err := dst.stream.Send(&wire.DownFrame{Volume: frame}); err != nil {
			if errors.Is(err, io.EOF) {
				return nil // awaitCopy receives the real error
			}
			return fmt.Errorf("node %q: %w", dst.node, err)
		}
		if frame.Digest != "" {
			return nil
		}
	}
}

// awaitCopy waits until dst has stored the volume or reports an error.
func awaitCopy(dst *attached, progress func(bool, int64)) error {
	for {
		frame, err := receive(dst, wire.VolumeRPC)
		if err != nil {
			return err
		}
		progress(true, frame.Done)
		if frame.Digest != "" {
			return nil
		}
	}
}
