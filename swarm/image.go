package swarm

import "time"

// ImageUse is the reason a node retains an image.
type ImageUse string

// The ways in which an image can be in use, ordered from the strongest reason to keep it to no
// reason.
const (
	ImageRunning  ImageUse = "running"  // used by a container, or about to be
	ImageCurrent  ImageUse = "current"  // referenced by the current revision of a stack on the node
	ImageRollback ImageUse = "rollback" // needed to roll back a stack on the node
	ImageUnused   ImageUse = "unused"
)

// NodeImage is an image on a node's disk.
type NodeImage struct {
	Repository string      `cbor:"1,keyasint,omitempty"`
	Manifest   Digest      `cbor:"2,keyasint,omitempty"`
	Size       int64       `cbor:"3,keyasint,omitempty"` // compressed plus unpacked bytes; shared layers count toward every image
	LastUsed   time.Time   `cbor:"4,keyasint,omitzero"`
	Use        ImageUse    `cbor:"5,keyasint,omitempty"`
	Services   []ServiceID `cbor:"6,keyasint,omitempty"` // services that need the image, sorted
}

// NeededImage is an image that a service on a node needs now or after a rollback.
type NeededImage struct {
	Manifest Digest    `cbor:"1,keyasint,omitempty"`
	Service  ServiceID `cbor:"2,keyasint,omitempty"`
	Rollback bool      `cbor:"3,keyasint,omitempty"`   // needed only for a rollback
	Stored   bool      `cbor:"225,keyasint,omitempty"` // the node keeps a copy for the cluster; Service is empty
}

// ImageRequest is a request to a node to list its images, or to prune the unused ones and list what
// it removed.
type ImageRequest struct {
	Prune bool `cbor:"1,keyasint,omitempty"`
	All   bool `cbor:"2,keyasint,omitempty"` // with Prune: also remove images needed only for a rollback
}

// ImageResponse is a node's response to an ImageRequest.
type ImageResponse struct {
	Images []NodeImage `cbor:"1,keyasint,omitempty"`
}
