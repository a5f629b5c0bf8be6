package backend

import (
	"context"

	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/swarm"
)

// HostDirectories changes the claims to host directories.
type HostDirectories interface {
	// AbandonDirectory lets services start without the files of a host directory. node is optional, and is returned.
	AbandonDirectory(ctx context.Context, path string, node swarm.NodeID, by string) (swarm.NodeID, error)
	// AdoptDirectory makes the files in a host directory the data of the services that write its path. stack is optional.
	AdoptDirectory(ctx context.Context, dir hostdir.Directory, stack swarm.StackName, by string) (hostdir.Adoption, error)
}

// AbandonDirectory implements HostDirectories.
func (Unsupported) AbandonDirectory(context.Context, string, swarm.NodeID, string) (swarm.NodeID, error) {
	return "", ErrUnsupported
}

// AdoptDirectory implements HostDirectories.
func (Unsupported) AdoptDirectory(context.Context, hostdir.Directory, swarm.StackName, string) (hostdir.Adoption, error) {
	return hostdir.Adoption{}, ErrUnsupported
}
