package backup

import (
	"cmp"
	"context"
	"io"

	"github.com/gitswarm/gitswarm/swarm"
)

// Images give out the blobs of the images that were pushed to the cluster.
type Images interface {
	// Export calls save for each blob, again if that fails, and returns the blobs that it gave up on.
	Export(ctx context.Context, save func(blob swarm.ImageBlob, write func(io.Writer) error) error) (missing []swarm.Digest, cause error)
}

// ImageReceiver is a Receiver that also takes the blobs of images. The content may be incomplete if a
// node failed during the backup. The same blob then follows again, or is reported as missing.
type ImageReceiver interface {
	ImageBlob(digest swarm.Digest, from io.Reader) error
}

// writeImages streams the blobs, which can be larger than memory.
func writeImages(ctx context.Context, w *frameWriter, images Images, summary *Summary) error {
	if images == nil {
		return nil
	}
	missing, _ := images.Export(ctx, func(blob swarm.ImageBlob, write func(io.Writer) error) error {
		if w.value(kindImage, blob.Digest); w.err != nil {
			return w.err
		}
		return write(pieces{w, kindData})
	})
	for _, digest := range missing {
		w.value(kindMissing, digest)
	}
	summary.Missing = append(summary.Missing, missing...)
	return cmp.Or(ctx.Err(), w.err)
}

func (r *frameReader) imageBlob(to Receiver) error {
	var digest swarm.Digest
	if err := r.value(kindImage, &digest); err != nil {
		return err
	}
	return receiveImage(to, digest, &piecesReader{frames: r, kind: kindData})
}
