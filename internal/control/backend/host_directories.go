package backend

import (
	"context"

	"github.com/gitswarm/gitswarm/swarm"
)

// HostDirectories changes the claims to host directories.
type HostDirectories interface {
	// AbandonDirectory lets services start without the files of a host directory. node is optional, and is returned.
	AbandonDirectory(ctx context.Context, path string, node swarm.NodeID, by string) (swarm.NodeID, error)
}

// AbandonDirectory implements HostDirectories.
func (Unsupported) AbandonDirectory(context.Context, string, swarm.NodeID, string) (swarm.NodeID, error) {
	return "", ErrUnsupported
}
