package control

import (
	"context"
	"io"

	"github.com/gitswarm/gitswarm/swarm"
)

// PushedImage is the state of an image upload.
type PushedImage struct {
	Image   string         `json:"image" doc:"the name to use in a Compose file"`
	Digest  swarm.Digest   `json:"digest"`
	Missing []swarm.Digest `json:"missing,omitempty" doc:"blobs to upload before repeating the request; empty once the image is stored"`
	Nodes   []string       `json:"nodes,omitempty" doc:"hostnames of the nodes that store the image"`
}

// ImagePusher stores the images that users upload. Names have the form STACK/NAME[:TAG]. A scope
// that is not empty limits the caller to the stacks of that source.
type ImagePusher interface {
	Push(ctx context.Context, scope swarm.SourceID, name string, manifests [][]byte) (PushedImage, error)
	WriteBlob(ctx context.Context, scope swarm.SourceID, name string, blob swarm.ImageBlob, content io.Reader) error
	Remove(ctx context.Context, name string) error
}

// ImagePush is a request to store an image in the cluster.
type ImagePush struct {
	Name      string   `json:"name" maxLength:"400" doc:"STACK/NAME[:TAG]; the default tag is the start of the digest"`
	Manifests [][]byte `json:"manifests" minItems:"1" maxItems:"33" doc:"one image manifest, or an index followed by all of its manifests"`
}
