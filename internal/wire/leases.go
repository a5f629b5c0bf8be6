package wire

import (
	"context"

	"github.com/gitswarm/gitswarm/swarm"
)

const (
	renewLeasesMethod = "/" + service + "/RenewLeases"
	grantLeasesMethod = "/" + managersService + "/GrantLeases"
)

// LeaseRequest asks for leases for tasks with swarm.TaskSpec.Leased.
type LeaseRequest struct {
	Session string         `cbor:"1,keyasint,omitempty"` // from an agent
	Node    swarm.NodeID   `cbor:"2,keyasint,omitempty"` // from a manager: the node of that session
	Tasks   []swarm.TaskID `cbor:"3,keyasint,omitempty"`
}

// LeaseResponse lists the tasks that may run until swarm.LeaseDuration after the request was sent.
type LeaseResponse struct {
	Granted []swarm.TaskID `cbor:"1,keyasint,omitempty"`
}

// RenewLeases asks for leases for this node's tasks.
func (c *Client) RenewLeases(ctx context.Context, request LeaseRequest) (LeaseResponse, error) {
	return call[LeaseResponse](ctx, c, renewLeasesMethod, request)
}

// GrantLeases forwards an agent's lease request to the manager, which must be the leader.
func (c *Client) GrantLeases(ctx context.Context, request LeaseRequest) (LeaseResponse, error) {
	return call[LeaseResponse](ctx, c, grantLeasesMethod, request)
}
