package wire

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/gitswarm/gitswarm/swarm"
)

// Data levels of the two releases whose Welcome message has no LeaderLevel.
const (
	firstReleaseLevel  = 7 // has no Registry method
	secondReleaseLevel = 14
)

// LeaderLevel returns the data level (state format version) of the leader's build. Old managers do
// not report it. For those, it infers the level from the methods that the manager implements, and
// assumes that the leader runs the same build.
func (c *Client) LeaderLevel(ctx context.Context, welcome Welcome) int {
	if welcome.LeaderLevel > 0 {
		return welcome.LeaderLevel
	}
	_, err := call[swarm.RegistryAccess](ctx, c, registryMethod, RegistryRequest{})
	if status.Code(err) == codes.Unimplemented {
		return firstReleaseLevel
	}
	return secondReleaseLevel
}
