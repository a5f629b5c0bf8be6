package lab

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"

	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// PushArchive pushes an image whose only layer is a tar archive to the hosts' registry.
func (c *Cluster) PushArchive(reference string, config ImageConfig, archive []byte) error {
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) {
		return io.NopCloser(bytes.NewReader(archive)), nil
	}, tarball.WithMediaType(types.OCILayer), tarball.WithCompressionLevel(gzip.BestSpeed), tarball.WithCompressedCaching)
	if err != nil {
		return fmt.Errorf("build image %s: %w", reference, err)
	}
	return send(c.Registry, c.pusher, reference, config, layer)
}
