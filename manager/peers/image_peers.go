package peers

import (
	"context"

	"github.com/gitswarm/gitswarm/internal/wire"
)

// ConnectImagePeer forwards an agent's request for an image to the leader at address.
func (p *Peers) ConnectImagePeer(ctx context.Context, address string, request wire.ImagePeerRequest) (wire.ImagePeerResponse, error) {
	client, err := p.client(address)
	if err != nil {
		return wire.ImagePeerResponse{}, err
	}
	return client.ConnectImagePeer(ctx, request)
}
