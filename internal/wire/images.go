package wire

import (
	"context"

	"github.com/gitswarm/gitswarm/swarm"
)

const neededImagesMethod = "/" + service + "/NeededImages"

type neededImagesRequest struct {
	Session string `cbor:"1,keyasint,omitempty"`
}

type neededImagesResponse struct {
	Images []swarm.NeededImage `cbor:"1,keyasint,omitempty"`
}

// NeededImages returns the images that this node's stacks need, either now or for a rollback. It
// fails if the manager is below data level 15.
func (c *Client) NeededImages(ctx context.Context, session string) ([]swarm.NeededImage, error) {
	response, err := call[neededImagesResponse](ctx, c, neededImagesMethod, neededImagesRequest{Session: session})
	return response.Images, err
}

func serveNeededImages(s Server, ctx context.Context, r neededImagesRequest) (neededImagesResponse, error) { //nolint:revive // like a method
	images, err := s.NeededImages(ctx, r.Session)
	return neededImagesResponse{Images: images}, err
}
