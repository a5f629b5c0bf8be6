package clusterimages

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/gitswarm/gitswarm/swarm"
)

// A blobSource copies a blob to a writer. The output must be discarded if it fails.
type blobSource func(swarm.ImageBlob, io.Writer) error

// listBlobs returns the blobs of an image, each manifest after the blobs that it refers to. Nodes
// pull only their own platform of a registry image, so one platform of its index is enough.
func listBlobs(name string, root swarm.Digest, sources []blobSource) ([]swarm.ImageBlob, error) {
	manifests := 0
	var visit func(swarm.Digest) ([]swarm.ImageBlob, error)
	visit = func(manifest swarm.Digest) (blobs []swarm.ImageBlob, err error) {
		if manifests++; manifests > maxManifests {
			return nil, fmt.Errorf("it has more than %d manifests", maxManifests)
		}
		data, err := readManifest(manifest, sources)
		if err != nil {
			return nil, err
		}
		var document struct {
			Manifests, Layers []ocispec.Descriptor
			Config            *ocispec.Descriptor
		}
		if err := json.Unmarshal(data, &document); err != nil {
			return nil, fmt.Errorf("read manifest %s: %w", manifest, err)
		}
		var skipped error
		for _, child := range document.Manifests {
			more, err := visit(swarm.Digest(child.Digest))
			if err != nil && swarm.IsClusterImage(name) {
				return nil, err
			}
			blobs, skipped = append(blobs, more...), cmp.Or(skipped, err)
		}
		if len(blobs) == 0 && skipped != nil {
			return nil, skipped
		}
		if document.Config != nil {
			for _, part := range append(document.Layers, *document.Config) {
				blobs = append(blobs, swarm.ImageBlob{Digest: swarm.Digest(part.Digest), Size: part.Size})
			}
		}
		return append(blobs, swarm.ImageBlob{Digest: manifest, Size: int64(len(data))}), nil
	}
	return visit(root)
}

// readManifest returns a manifest or an index from the first source that has it intact.
func readManifest(manifest swarm.Digest, sources []blobSource) ([]byte, error) {
	failure := ErrLost
	for _, read := range sources {
		// The size is unknown, so a node seems to break off early. The digest decides.
		var data documentBuffer
		err := read(swarm.ImageBlob{Digest: manifest, Size: maxDocument}, &data)
		if swarm.Digest(digest.FromBytes(data.content.Bytes())) == manifest {
			return data.content.Bytes(), nil
		}
		failure = cmp.Or(err, fmt.Errorf("manifest %s is corrupt", manifest))
	}
	return nil, failure
}

// documentBuffer is an io.Writer that takes at most maxDocument bytes.
type documentBuffer struct{ content bytes.Buffer }

// Write implements io.Writer.
func (b *documentBuffer) Write(p []byte) (int, error) {
	if b.content.Len()+len(p) > maxDocument {
		return 0, fmt.Errorf("the manifest exceeds the limit of %d bytes", maxDocument)
	}
	return b.content.Write(p)
}

// fromAny calls use with each source until it succeeds.
func fromAny(sources []blobSource, use func(blobSource) error) error {
	err := ErrLost
	for _, source := range sources {
		if err = use(source); err == nil {
			break
		}
	}
	return err
}
