package wire

import (
	"context"

	"github.com/gitswarm/gitswarm/swarm"
)

const (
	findImagePeerMethod    = "/" + service + "/FindImagePeer"
	connectImagePeerMethod = "/" + managersService + "/ConnectImagePeer"
)

// ImageAction is an operation on a node's image store.
type ImageAction string

// The actions. Bulk data travels in the Data of Sync frames.
const (
	ImageProbe   ImageAction = "probe"   // report the State of Manifest
	ImageSend    ImageAction = "send"    // serve the blobs of Manifest to Peer
	ImageReceive ImageAction = "receive" // connect the pull that waits for Token to Peer
	ImageCopy    ImageAction = "copy"    // get Manifest from other nodes and store it as Name
	ImagePrePull ImageAction = "prepull" // pull and unpack Manifest as Name, if the disk has room
	ImageImport  ImageAction = "import"  // store Manifest as Name, from blobs that were written
	ImageCheck   ImageAction = "check"   // report which of the images in Digests are Missing or incomplete
	BlobCheck    ImageAction = "check-blobs"
	BlobRead     ImageAction = "read-blob"
	BlobWrite    ImageAction = "write-blob"

	PreviewCacheRemove ImageAction = "remove-preview-cache" // remove the build cache whose scope is Name
)

// ImageCommand is the leader's request for an ImageAction.
type ImageCommand struct {
	Action   ImageAction     `cbor:"1,keyasint,omitempty"`
	Name     string          `cbor:"2,keyasint,omitempty"`
	Manifest swarm.Digest    `cbor:"3,keyasint,omitempty"`
	Digests  []swarm.Digest  `cbor:"4,keyasint,omitempty"`
	Blob     swarm.ImageBlob `cbor:"5,keyasint,omitzero"`
	Peer     swarm.NodeID    `cbor:"6,keyasint,omitempty"`
	Ticket   string          `cbor:"7,keyasint,omitempty"` // secret; authorizes one connection to Peer
	Token    string          `cbor:"8,keyasint,omitempty"` // from ImagePeerRequest
}

// ImageState is how much of an image a node can serve.
type ImageState int

// The states of an image on a node.
const (
	ImageAbsent    ImageState = iota
	ImageFollowing            // the node is getting it from a peer, or looking for one
	ImageServable             // the node has it, or is downloading it from its registry
)

// ImageResult is a node's response to an ImageCommand.
type ImageResult struct {
	State   ImageState        `cbor:"1,keyasint,omitempty"`
	Missing []swarm.Digest    `cbor:"2,keyasint,omitempty"`
	Blobs   []swarm.ImageBlob `cbor:"3,keyasint,omitempty"` // of an imported image, starting with Manifest
}

// ImagePeerRequest asks the leader to connect a node to another one that can serve an image.
type ImagePeerRequest struct {
	Session  string         `cbor:"1,keyasint,omitempty"` // from an agent
	Node     swarm.NodeID   `cbor:"2,keyasint,omitempty"` // from a manager: the node of that session
	Manifest swarm.Digest   `cbor:"3,keyasint,omitempty"`
	Token    string         `cbor:"4,keyasint,omitempty"` // identifies the waiting pull on the node
	Exclude  []swarm.NodeID `cbor:"5,keyasint,omitempty"`
}

// ImagePeerResponse is the response to an ImagePeerRequest.
type ImagePeerResponse struct {
	Peer swarm.NodeID `cbor:"1,keyasint,omitempty"` // empty if there is none

	// Manifests are those of the image that the leader has read. They are sent if there is no peer.
	Manifests map[swarm.Digest][]byte `cbor:"2,keyasint,omitempty"`
}

// FindImagePeer asks for a peer. If there is one, the leader has sent this node an ImageReceive.
func (c *Client) FindImagePeer(ctx context.Context, request ImagePeerRequest) (ImagePeerResponse, error) {
	return call[ImagePeerResponse](ctx, c, findImagePeerMethod, request)
}

// ConnectImagePeer forwards an agent's request to the manager, which must be the leader.
func (c *Client) ConnectImagePeer(ctx context.Context, request ImagePeerRequest) (ImagePeerResponse, error) {
	return call[ImagePeerResponse](ctx, c, connectImagePeerMethod, request)
}
