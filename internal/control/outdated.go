package control

import (
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// OutdatedImage compares the image that a service runs with its registry.
type OutdatedImage struct {
	Service swarm.ServiceID      `json:"service"`
	Image   string               `json:"image"`
	Digest  swarm.Digest         `json:"digest"`
	MovedTo swarm.Digest         `json:"movedTo,omitempty" doc:"the digest that the tag points to now, if it differs"`
	Patch   string               `json:"patch,omitempty" doc:"the highest tag that is a patch update"`
	Minor   string               `json:"minor,omitempty" doc:"the highest tag that is a minor update"`
	Major   string               `json:"major,omitempty" doc:"the highest tag that is a major update"`
	Track   swarm.UpdateTrack    `json:"track,omitempty" doc:"x-gitswarm.update.track"`
	Updates []status.ImageUpdate `json:"updates,omitempty" doc:"what automatic updates do with newer versions"`
	Error   string               `json:"error,omitempty" doc:"why the registry could not be checked"`
}

// Current reports whether the registry is known to have nothing newer.
func (i OutdatedImage) Current() bool {
	return i.MovedTo == "" && i.Patch == "" && i.Minor == "" && i.Major == "" && i.Error == ""
}

// SigningKey is the key that signs the commits of image updates.
type SigningKey struct {
	PublicKey string `json:"publicKey" doc:"in OpenSSH format"`
}
