package wire

import (
	"context"
	"fmt"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/gitswarm/gitswarm/internal/security/identity"
	"github.com/gitswarm/gitswarm/internal/util/shorten"
	"github.com/gitswarm/gitswarm/swarm"
)

// maxReasonLength is the length, in bytes, to which a reported reason is truncated.
const maxReasonLength = 500

// notReadyRequest carries the reason why a node cannot run containers.
type notReadyRequest struct {
	Why string `cbor:"1,keyasint,omitempty"`
}

func (j joins) reportNotReady(ctx context.Context, req notReadyRequest) (nothing, error) {
	caller, err := Caller(ctx)
	if err != nil {
		return nothing{}, status.Error(codes.Unauthenticated, err.Error())
	}
	reason := strings.ToValidUTF8(shorten.Prefix(req.Why, maxReasonLength), "")
	return nothing{}, j.refuse(ctx, j.server.Lacks(ctx, caller, reason))
}

// ReportNotReady tells a manager why this node cannot run containers. Managers that run an older
// build do not support this call.
func ReportNotReady(ctx context.Context, n *identity.Node, address, reason string) error {
	config := n.Client(identity.ProtocolWire, swarm.RoleManager)
	if err := once(ctx, address, config, lacksMethod, &notReadyRequest{Why: reason}, &nothing{}); err != nil {
		return fmt.Errorf("report missing requirements to manager %s: %w", address, err)
	}
	return nil
}
