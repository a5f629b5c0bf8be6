package imagepush

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	oci "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
	"github.com/gitswarm/gitswarm/swarm"
)

// maxBlobs limits the blobs of an image, whose list is stored in the Raft log.
const maxBlobs = 1000

var validDigest = lazyregexp.New(`^sha256:[0-9a-f]{64}$`)

// document is a manifest or an index.
type document struct {
	Manifests []oci.Descriptor `json:"manifests"`
	Config    *oci.Descriptor  `json:"config"`
	Layers    []oci.Descriptor `json:"layers"`
}

func describe(data []byte) swarm.ImageBlob {
	return swarm.ImageBlob{Digest: swarm.Digest(fmt.Sprintf("sha256:%x", sha256.Sum256(data))), Size: int64(len(data))}
}

// blobsOf returns the configurations and layers of one manifest, or of an index followed by its
// manifests. Every manifest must be included. Otherwise, the digest of another stack's build, which
// is no secret, would be enough to give it a name and run it.
func blobsOf(manifests [][]byte) (blobs []swarm.Digest, err error) {
	documents := make([]document, len(manifests))
	for i, data := range manifests {
		if err := json.Unmarshal(data, &documents[i]); err != nil {
			return nil, fmt.Errorf("parse manifest: %w", err)
		}
	}
	if len(documents) > 1 {
		index := documents[0]
		same := func(d oci.Descriptor, data []byte) bool {
			return describe(data) == swarm.ImageBlob{Digest: swarm.Digest(d.Digest), Size: d.Size} && len(d.URLs)+len(d.Data) == 0
		}
		if index.Config != nil || len(index.Layers) > 0 || !slices.EqualFunc(index.Manifests, manifests[1:], same) {
			return nil, errors.New("the index does not list the manifests that follow it")
		}
		documents = documents[1:]
	}
	for _, manifest := range documents {
		if manifest.Config == nil || len(manifest.Manifests) > 0 {
			return nil, errors.New("expected an image manifest with a configuration")
		}
		for _, blob := range append(manifest.Layers, *manifest.Config) {
			if err := checkBlob(blob); err != nil {
				return nil, err
			}
			blobs = append(blobs, swarm.Digest(blob.Digest))
		}
	}
	if len(blobs) == 0 || len(blobs) > maxBlobs {
		return nil, fmt.Errorf("it has %d layers; the limit is %d", len(blobs), maxBlobs)
	}
	slices.Sort(blobs)
	return slices.Compact(blobs), nil
}

func checkBlob(blob oci.Descriptor) error {
	switch {
	case !validDigest.MatchString(string(blob.Digest)):
		return fmt.Errorf("%.100q is not a SHA-256 digest", blob.Digest)
	case len(blob.URLs) > 0:
		return fmt.Errorf("layer %s has an external URL, which is not supported", blob.Digest)
	case strings.Contains(blob.MediaType, "manifest") || strings.Contains(blob.MediaType, "index"):
		return fmt.Errorf("%s is a manifest, not a layer", blob.Digest)
	}
	return nil
}
