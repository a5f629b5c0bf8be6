package wire

import (
	"context"
	"fmt"
	"strings"
	"unicode"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/gitswarm/gitswarm/internal/security/identity"
	"github.com/gitswarm/gitswarm/internal/util/shorten"
	"github.com/gitswarm/gitswarm/swarm"
)

// CrashServer records that a process on a node has ended unexpectedly.
type CrashServer interface {
	// RecordCrash may be called again with the same text, if its response was lost.
	RecordCrash(ctx context.Context, peer identity.Peer, text string) error
}

const (
	crashService = "gitswarm.Crashes"
	crashMethod  = "/" + crashService + "/Report"
)

type crashRequest struct {
	Text string `cbor:"1,keyasint,omitempty"`
}

var crashDescription = grpc.ServiceDesc{
	ServiceName: crashService,
	HandlerType: (*CrashServer)(nil),
	Methods:     []grpc.MethodDesc{unary("Report", anybody, serveCrash)},
}

func serveCrash(server CrashServer, ctx context.Context, request crashRequest) (nothing, error) { //nolint:revive // like a method
	caller, err := Caller(ctx)
	if err != nil {
		return nothing{}, status.Error(codes.Unauthenticated, err.Error())
	}
	text := strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) { // a node must not pose as further events
			return ' '
		}
		return r
	}, shorten.Prefix(request.Text, maxReasonLength))
	return nothing{}, server.RecordCrash(ctx, caller, text)
}

// ReportCrash tells a manager that a process on this node has ended unexpectedly. Every user can read
// the text. Managers that run an older build do not support this call.
func ReportCrash(ctx context.Context, n *identity.Node, address, text string) error {
	config := n.Client(identity.ProtocolWire, swarm.RoleManager)
	if err := once(ctx, address, config, crashMethod, &crashRequest{Text: text}, &nothing{}); err != nil {
		return fmt.Errorf("report a crash to manager %s: %w", address, err)
	}
	return nil
}
