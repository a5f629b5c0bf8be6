package wire

import (
	"slices"

	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/swarm"
)

// RoutesDigest identifies the routes of a service, whether or not their encrypted steps have been filled in.
func RoutesDigest(routes []swarm.Route) swarm.Digest {
	routes = slices.Clone(routes)
	for i := range routes {
		if routes[i].Line = 0; routes[i].Sealed != "" {
			routes[i].Steps = nil
		}
	}
	digest, _ := codec.Digest(routes) // routes are stored in this encoding, so it cannot fail
	return digest
}
