package previewenv

import "github.com/gitswarm/gitswarm/swarm"

// Access is what admits visitors to a preview, apart from its password. Deployments leave it as it is.
type Access struct {
	// Salt is part of the key that signs links and sessions, so replacing it revokes them. It is not secret.
	Salt string `cbor:"1,keyasint,omitempty"`
}

// AccessUpdate replaces the Access of a preview.
type AccessUpdate struct {
	Source swarm.SourceID `cbor:"1,keyasint,omitempty"`
	Name   string         `cbor:"2,keyasint,omitempty"`
	Access Access         `cbor:"3,keyasint,omitzero"`
}
