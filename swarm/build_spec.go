package swarm

// BuildSpec is Compose's build: section, which describes how the cluster builds a service's image.
// Paths are clean and relative to the repository root, which is ".". Services of one stack that have
// equal specs share a build.
type BuildSpec struct {
	Context    string            `cbor:"1,keyasint,omitempty"`
	Dockerfile string            `cbor:"2,keyasint,omitempty"` // may be outside Context; empty if Inline is set
	Inline     string            `cbor:"3,keyasint,omitempty"` // dockerfile_inline
	Args       map[string]string `cbor:"4,keyasint,omitempty"`
	Target     string            `cbor:"5,keyasint,omitempty"`
	Contexts   []NamedContext    `cbor:"6,keyasint,omitempty"` // additional_contexts, sorted by name
	Labels     map[string]string `cbor:"7,keyasint,omitempty"`
	Platforms  []string          `cbor:"8,keyasint,omitempty"` // "linux/amd64", sorted; empty means any node's
	NoCache    bool              `cbor:"9,keyasint,omitempty"`
	ExtraHosts []string          `cbor:"10,keyasint,omitempty"` // "name=address", sorted
	ShmSize    int64             `cbor:"11,keyasint,omitempty"` // bytes
	NoNetwork  bool              `cbor:"12,keyasint,omitempty"` // network: none

	// Secrets are stored like those in TaskSpec.Files. Target is the ID that the Dockerfile uses in
	// RUN --mount=type=secret,id=ID, and the list is sorted by it.
	Secrets []File `cbor:"13,keyasint,omitempty"`
}

// NamedContext is an additional build context. Exactly one of Path, Image and Service is set.
type NamedContext struct {
	Name  string `cbor:"1,keyasint,omitempty"`
	Path  string `cbor:"2,keyasint,omitempty"` // a directory in the repository
	Image string `cbor:"3,keyasint,omitempty"` // an image reference, without docker-image://

	Service string `cbor:"4,keyasint,omitempty"` // a built service of the same stack; there are no cycles
}
