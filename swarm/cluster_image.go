package swarm

import (
	"cmp"
	"strings"
	"time"
)

// ClusterRegistry is the registry part of the names of images that exist only in the cluster. It is
// never contacted. No public registry can have this name, because .internal is reserved for private use.
const ClusterRegistry = "gitswarm.internal"

// ImageCopies is the number of nodes that keep each ClusterImage.
const ImageCopies = 2

// ImageStored means that the node keeps one of the copies of a ClusterImage.
const ImageStored ImageUse = "stored"

// IsClusterImage reports whether a name refers to an image that exists only in the cluster.
func IsClusterImage(name string) bool { return RegistryOf(name) == ClusterRegistry }

// BuiltImageName returns the repository of the images that are built for a service. Different
// services may share a repository; only the digest identifies an image.
func BuiltImageName(stack StackName, service string) string {
	return ClusterRegistry + "/build/" + repositoryComponent(string(stack)) + "/" + repositoryComponent(service)
}

func repositoryComponent(name string) string {
	words := strings.FieldsFunc(strings.ToLower(name[:min(len(name), 100)]), func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < '0' || r > '9')
	})
	return cmp.Or(strings.Join(words, "-"), "unnamed")
}

// ClusterImage is an image that was built in the cluster or pushed to it, and that no registry has.
type ClusterImage struct {
	Manifest   Digest      `cbor:"1,keyasint,omitempty"`
	Repository string      `cbor:"2,keyasint,omitempty"` // "gitswarm.internal/web"
	Tags       []string    `cbor:"3,keyasint,omitempty"` // "gitswarm.internal/web:1.5", sorted; each belongs to one image
	Pushed     bool        `cbor:"4,keyasint,omitempty"` // it cannot be rebuilt, so backup files include it
	Facts      ImageFacts  `cbor:"5,keyasint,omitzero"`
	Size       int64       `cbor:"6,keyasint,omitempty"` // of all blobs, in bytes
	Blobs      []ImageBlob `cbor:"7,keyasint,omitempty"` // only if Pushed
	Added      time.Time   `cbor:"8,keyasint,omitzero"`  // when it was last built or pushed

	Nodes    []NodeID    `cbor:"9,keyasint,omitempty"`  // that keep a copy, sorted; some may be down
	Services []ServiceID `cbor:"10,keyasint,omitempty"` // that use it in an accepted or last healthy revision, sorted
	Unused   time.Time   `cbor:"11,keyasint,omitzero"`  // since when no retained revision needs it; zero while one does
	Problem  string      `cbor:"12,keyasint,omitempty"` // why the last attempt to add a copy failed
}

// Name returns the name under which the image is shown.
func (i ClusterImage) Name() string {
	if len(i.Tags) > 0 {
		return i.Tags[0]
	}
	return i.Repository
}

// ImageBlob is an index, manifest, configuration or layer of an image.
type ImageBlob struct {
	Digest Digest `cbor:"1,keyasint,omitempty"`
	Size   int64  `cbor:"2,keyasint,omitempty"` // bytes
}

// StoresImages reports whether the node can be given a copy of an image now.
func (n Node) StoresImages() bool {
	return n.State == NodeReady && n.Availability != NodeDrained && n.Description.Level >= BuildLevel && n.Description.Lacks == ""
}
