package swarm

import "time"

// Inputs is what a stack was rendered from. Equal Digests: no commit between
// touched the stack's own files.
type Inputs struct {
	Paths  []string `cbor:"1,keyasint,omitempty"`   // that decide what it renders to, from the tree's root; a final / stands for all below
	Digest Digest   `cbor:"2,keyasint,omitempty"`   // of what is at Paths, and of how the source lists the stack
	Grants Digest   `cbor:"265,keyasint,omitempty"` // of the ClusterGrants that it was judged with; empty if it had none
	Build  string   `cbor:"3,keyasint,omitempty"`   // the build that read them last
	First  bool     `cbor:"4,keyasint,omitempty"`   // they came with the source's first commit, which is approved as a whole
}

// Reread is what another build of gitswarm makes of a stack that no commit
// touched. It waits for an approval, and what runs stays.
type Reread struct {
	Head  Rendered  `cbor:"1,keyasint,omitempty"` // Content is empty if this build refuses the stack
	Plan  string    `cbor:"2,keyasint,omitempty"` // what `approve` takes; empty if it is refused
	Why   string    `cbor:"3,keyasint,omitempty"` // what differs, for people
	Since time.Time `cbor:"4,keyasint,omitzero"`
}
