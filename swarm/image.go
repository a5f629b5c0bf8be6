package swarm

import "time"

// ImageUse is the reason why a node keeps an image.
type ImageUse string

// The uses of an image, from the strongest reason to keep it to none.
const (
	ImageRunning  ImageUse = "running"  // a container uses it, or is about to
	ImageCurrent  ImageUse = "current"  // the current revision of a stack on the node names it
	ImageRollback ImageUse = "rollback" // a rollback of a stack on the node would return to it
	ImageUnused   ImageUse = "unused"
)

// NodeImage is an image on a node's disk.
type NodeImage struct {
	Repository string      `cbor:"1,keyasint,omitempty"`
	Manifest   Digest      `cbor:"2,keyasint,omitempty"`
	Size       int64       `cbor:"3,keyasint,omitempty"` // bytes, compressed and unpacked; shared layers count for each image
	LastUsed   time.Time   `cbor:"4,keyasint,omitzero"`
	Use        ImageUse    `cbor:"5,keyasint,omitempty"`
	Services   []ServiceID `cbor:"6,keyasint,omitempty"` // that need it, sorted
}

// NeededImage is an image that a service on a node needs now or after a rollback.
type NeededImage struct {
	Manifest Digest    `cbor:"1,keyasint,omitempty"`
	Service  ServiceID `cbor:"2,keyasint,omitempty"`
	Rollback bool      `cbor:"3,keyasint,omitempty"` // only a rollback needs it
}

// ImageRequest asks a node to list its images, or to remove the unused ones and list those.
type ImageRequest struct {
	Prune bool `cbor:"1,keyasint,omitempty"`
	All   bool `cbor:"2,keyasint,omitempty"` // with Prune: also remove what only a rollback needs
}

// ImageResponse is a node's response to an ImageRequest.
type ImageResponse struct {
	Images []NodeImage `cbor:"1,keyasint,omitempty"`
}
