package wire

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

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

// LeaseServer is a Server that renews leases for agents.
type LeaseServer interface {
	RenewLeases(context.Context, LeaseRequest) (LeaseResponse, error)
}

// LeaseGranter is a ManagerServer that grants the leases that other managers forward.
type LeaseGranter interface {
	GrantLeases(context.Context, LeaseRequest) (LeaseResponse, error)
}

// ErrNoLeases means that the manager does not support leases.
var ErrNoLeases = status.Error(codes.Unimplemented, "this manager does not support leases")

// RenewLeases asks for leases for this node's tasks.
func (c *Client) RenewLeases(ctx context.Context, request LeaseRequest) (response LeaseResponse, err error) {
	err = c.invoke(ctx, renewLeasesMethod, &request, &response)
	return response, err
}

// GrantLeases forwards an agent's lease request to the manager, which must be the leader.
func (c *Client) GrantLeases(ctx context.Context, request LeaseRequest) (response LeaseResponse, err error) {
	err = c.invoke(ctx, grantLeasesMethod, &request, &response)
	return response, err
}

func serveRenewLeases(server any, stream grpc.ServerStream) error {
	if err := nodeCalls(stream.Context()); err != nil {
		return err
	}
	var request LeaseRequest
	if err := stream.RecvMsg(&request); err != nil {
		return err
	}
	leases, ok := server.(LeaseServer)
	if !ok {
		return ErrNoLeases
	}
	response, err := leases.RenewLeases(stream.Context(), request)
	if err != nil {
		return err
	}
	return stream.SendMsg(&response)
}

func grantLeases(ctx context.Context, server ManagerServer, request LeaseRequest) (LeaseResponse, error) {
	granter, ok := server.(LeaseGranter)
	if !ok {
		return LeaseResponse{}, ErrNoLeases
	}
	return granter.GrantLeases(ctx, request)
}
