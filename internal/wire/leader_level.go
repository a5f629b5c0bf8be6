package wire

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/gitswarm/gitswarm/swarm"
)

// The levels of the two releases whose Welcome has no LeaderLevel.
const (
	firstReleaseLevel  = 7 // it has no Registry method
	secondReleaseLevel = 14
)

// LeaderLevel returns the level of the leader's build. A manager that does not report it is
// identified by the methods that it has, and its leader is assumed to run the same build.
func (c *Client) LeaderLevel(ctx context.Context, welcome Welcome) int {
	if welcome.LeaderLevel > 0 {
		return welcome.LeaderLevel
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := c.ask(ctx, registryMethod, &RegistryRequest{})
	if err == nil {
		err = stream.RecvMsg(&swarm.RegistryAccess{})
	}
	if status.Code(err) == codes.Unimplemented {
		return firstReleaseLevel
	}
	return secondReleaseLevel
}
