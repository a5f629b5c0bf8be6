package wire

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"

	"github.com/gitswarm/gitswarm/internal/security/identity"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/swarm"
)

// Stream is a conversation: Send may be called from one goroutine while
// another calls Recv. Recv gives io.EOF when the other side has said all.
type Stream[Out, In any] interface {
	Context() context.Context
	Send(*Out) error
	Recv() (*In, error)
}

// Server is what a manager does for agents. Each call ends when it returns; an
// error reaches the agent as its text.
type Server interface {
	Session(Stream[FromManager, FromAgent]) error
	Blob(context.Context, BlobRequest) ([]byte, error)
	Attach(Stream[DownFrame, UpFrame]) error
	Registry(context.Context, RegistryRequest) (swarm.RegistryAccess, error)
	NeededImages(ctx context.Context, session string) ([]swarm.NeededImage, error)
	FindImagePeer(context.Context, ImagePeerRequest) (ImagePeerResponse, error)
	RenewLeases(context.Context, LeaseRequest) (LeaseResponse, error)
}

const (
	service       = "gitswarm.Agents"
	sessionMethod = "/" + service + "/Session"
	blobMethod    = "/" + service + "/Blob"
	attachMethod  = "/" + service + "/Attach"

	registryMethod = "/" + service + "/Registry"
)

// Keepalive finds a peer that is gone without a word. The session's own
// heartbeats are faster; these guard attached streams.
const (
	pingAfter      = 10 * time.Second
	pingTimeout    = 5 * time.Second
	connectTimeout = 2 * time.Second
	maxStreams     = 1000    // of one connection
	bufferSize     = 4 << 10 // bytes to read into: a manager has thousands of connections, which share only write buffers

	// Bytes that may be on their way in one stream or connection. Without a
	// number of ours gRPC measures what the way can take: by a ping, its answer
	// and a window for each message, which is three times a heartbeat's cost.
	windowSize = 512 << 10
)

// Services is what a manager answers. A nil one is refused as unknown.
type Services struct {
	Agents   Server             // optional
	Managers ManagerServer      // optional: other managers alone may call it
	Join     JoinServer         // optional: anybody may call it
	Crashes  CrashServer        // optional
	Refusals *identity.Refusals // optional: who is turned away is noted there

	// Admit judges the caller at each call, as Port.Admit does at each
	// handshake: connections outlive what is known of their nodes. Calls that
	// are for managers alone count as identity.ProtocolRaft. Optional.
	Admit func(caller identity.Peer, protocol string) error
	// Enter judges the caller once, when it connects: what it refuses is refused at
	// each call of that connection. Optional.
	Enter func(caller identity.Peer) error
}

// Serve answers on listener until ctx ends, which is not an error. It closes
// listener, and every stream. Whoever shows no certificate on a TLS connection
// gets the service Join and nothing else.
func Serve(ctx context.Context, listener net.Listener, services Services) error {
	if services.Refusals == nil {
		services.Refusals = identity.NewRefusals(slog.New(slog.DiscardHandler))
	}
	nodes := newNodeListener(listener, services.Refusals)
	group, serving := errgroup.WithContext(ctx)
	group.Go(func() error { return serveAnonymous(serving, nodes.anonymous, services) })
	group.Go(func() error { return serveNodes(serving, nodes, services) })
	if err := group.Wait(); err != nil && ctx.Err() == nil {
		return err
	}
	return nil
}

// serveNodes answers whoever has a certificate, or is on this machine.
func serveNodes(ctx context.Context, listener net.Listener, services Services) error {
	s := grpc.NewServer(
		grpc.Creds(shaken{services.Enter}),
		grpc.InTapHandle(guard(services)),
		grpc.ForceServerCodec(cborCodec{}),
		grpc.MaxRecvMsgSize(MaxFromAgent),
		grpc.MaxSendMsgSize(MaxFromManager),
		grpc.MaxConcurrentStreams(maxStreams),
		grpc.InitialWindowSize(windowSize),
		grpc.InitialConnWindowSize(windowSize),
		grpc.ReadBufferSize(bufferSize),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: pingAfter, Timeout: pingTimeout}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: time.Second, PermitWithoutStream: true}),
	)
	if services.Agents != nil {
		s.RegisterService(&description, services.Agents)
	}
	if services.Managers != nil {
		s.RegisterService(&managersDescription, services.Managers)
	}
	if services.Join != nil {
		s.RegisterService(&joinDescription, joins{server: services.Join, refusals: services.Refusals})
	}
	if services.Crashes != nil {
		s.RegisterService(&crashDescription, services.Crashes)
	}

	return answer(ctx, s, listener)
}

// answer serves a listener until ctx ends. No connection outlives it, also where
// the listener ends first: an agent would go on hearing from a manager that is
// none any more, and look for no other.
func answer(ctx context.Context, s *grpc.Server, listener net.Listener) error {
	defer s.Stop()
	defer context.AfterFunc(ctx, s.Stop)()
	err := s.Serve(listener)
	if err != nil && ctx.Err() == nil && !errors.Is(err, grpc.ErrServerStopped) && !errors.Is(err, identity.ErrPortEnded) {
		return fmt.Errorf("serve on %s: %w", listener.Addr(), err)
	}
	return nil
}

// description is written by hand: the messages have no protobuf form.
var description = grpc.ServiceDesc{
	ServiceName: service,
	HandlerType: (*Server)(nil),
	Methods: []grpc.MethodDesc{
		unary("Registry", nodeCalls, Server.Registry),
		unary("NeededImages", nodeCalls, serveNeededImages),
		unary("FindImagePeer", nodeCalls, Server.FindImagePeer),
		unary("RenewLeases", nodeCalls, Server.RenewLeases),
	},
	Streams: []grpc.StreamDesc{
		streaming("Session", nodeCalls, serveSession),
		streaming("Blob", nodeCalls, serveBlob),
		streaming("Attach", nodeCalls, serveAttach),
	},
}

func serveSession(server Server, stream grpc.ServerStream) error {
	err := server.Session(&grpc.GenericServerStream[FromAgent, FromManager]{ServerStream: stream})
	if errors.Is(err, ErrRemoved) || errors.Is(err, ErrCopy) {
		return turnedAway(err)
	}
	return err
}

func serveAttach(server Server, stream grpc.ServerStream) error {
	return server.Attach(&grpc.GenericServerStream[UpFrame, DownFrame]{ServerStream: stream})
}

func serveBlob(server Server, stream grpc.ServerStream) error {
	var request BlobRequest
	if err := stream.RecvMsg(&request); err != nil {
		return err
	}
	data, err := server.Blob(stream.Context(), request)
	if Lost(err) { // the managers that have it were not reached
		return status.Error(codes.Unavailable, err.Error())
	}
	if err != nil {
		return err
	}
	return sendChunks(stream, data)
}

// cborCodec is the wire's only encoding.
type cborCodec struct{}

func (cborCodec) Name() string                       { return "cbor" }
func (cborCodec) Marshal(v any) ([]byte, error)      { return codec.Encode(v) }
func (cborCodec) Unmarshal(data []byte, v any) error { return codec.Decode(data, v) }

// checkBlob compares data with what its digest promises. Keyed digests, those
// of secrets, only managers can check.
func checkBlob(digest swarm.Digest, data []byte) error {
	if len(digest) > 7 && digest[:7] == "sha256:" && codec.DigestBytes(data) != digest {
		return fmt.Errorf("blob %s does not match its digest: fetch it again", digest)
	}
	return nil
}
