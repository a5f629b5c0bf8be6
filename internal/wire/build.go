package wire

import (
	"time"

	"github.com/gitswarm/gitswarm/internal/buildproto"
	"github.com/gitswarm/gitswarm/swarm"
)

// BuildKeepalive is how often a node sends a frame during a build, even if nothing happens.
const BuildKeepalive = 2 * time.Second

// BuildRequest asks a node to build an image. It contains secrets, so it is never stored.
type BuildRequest struct {
	Spec     swarm.BuildSpec   `cbor:"1,keyasint,omitzero"`  // its Secrets and Platforms are ignored
	Secrets  map[string][]byte `cbor:"2,keyasint,omitempty"` // by the ID in the Dockerfile
	Platform string            `cbor:"3,keyasint,omitempty"` // empty means the node's
	Image    string            `cbor:"4,keyasint,omitempty"` // the result's name in the node's image store, without a digest
	Time     time.Time         `cbor:"5,keyasint,omitzero"`  // see buildproto.Request
	Scope    string            `cbor:"6,keyasint,omitempty"` // any text; only builds with equal scopes share a cache
	Preview  bool              `cbor:"7,keyasint,omitempty"` // its cache is evicted first, and it gets no proxy password

	// Seed is the production scope that previews start from. A preview's build copies that cache if Scope has
	// none. After any build, the node prepares a copy for the next preview.
	Seed   string `cbor:"540,keyasint,omitempty"`
	Upload bool   `cbor:"541,keyasint,omitempty"` // the files are not from git

	// The dispatcher sets these from the cluster state.
	Settings swarm.BuildSettings `cbor:"8,keyasint,omitzero"`
	Nodes    []string            `cbor:"9,keyasint,omitempty"` // IP addresses that lead into the cluster
}

// The reasons for which a node stops a build, in addition to the builder's own.
const (
	BuildOutOfMemory buildproto.FailureCode = "memory"
	BuildOutOfPids   buildproto.FailureCode = "pids"
	BuildTimedOut    buildproto.FailureCode = "timeout"
)

// BuildInput is a manager's frame in a build. The request comes first, then the pieces of a tar
// archive up to EndOfFiles, and then one Base for each image that the node asks for.
type BuildInput struct {
	Request    *BuildRequest `cbor:"1,keyasint,omitempty"`
	Files      []byte        `cbor:"2,keyasint,omitempty"`
	EndOfFiles bool          `cbor:"3,keyasint,omitempty"`
	Base       *BaseImage    `cbor:"4,keyasint,omitempty"`
}

// BaseImage answers the buildproto.ImageRequest with the same ID.
type BaseImage struct {
	ID    int               `cbor:"1,keyasint,omitempty"`
	Pull  swarm.PullRequest `cbor:"2,keyasint,omitzero"`
	Error string            `cbor:"3,keyasint,omitempty"`
}

// BuildOutput is a node's frame in a build. An empty one is a keepalive.
type BuildOutput = buildproto.Message
