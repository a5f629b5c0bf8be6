package wire

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"

	"github.com/gitswarm/gitswarm/internal/security/identity"
	"github.com/gitswarm/gitswarm/swarm"
)

// unheard is how long what was sent may wait for the other machine's word that
// it arrived. The kernels settle this between themselves, so that a process
// that stands still, or is slow, is not taken for a machine that is gone.
const unheard = 800 * time.Millisecond

// Client is a connection to one manager: an agent's, or another manager's. It
// mends itself, but what was under way when it broke is lost.
type Client struct {
	conn *grpc.ClientConn
}

// Dial prepares a connection over what dial returns: a unix socket, a pipe,
// TLS. The first call makes it.
func Dial(dial func(context.Context) (net.Conn, error)) (*Client, error) {
	conn, err := grpc.NewClient("passthrough:///manager",
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			conn, err := dial(ctx)
			if err == nil {
				identity.LoseAfter(conn, unheard)
			}
			return conn, err
		}),
		grpc.WithTransportCredentials(insecure.NewCredentials()), // dial's connection is the secure one
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: pingAfter, Timeout: pingTimeout}),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second},
			MinConnectTimeout: connectTimeout,
		}),
		grpc.WithInitialWindowSize(windowSize),
		grpc.WithInitialConnWindowSize(windowSize),
		grpc.WithReadBufferSize(bufferSize),
		grpc.WithIdleTimeout(0),
		grpc.WithDisableServiceConfig(),
		grpc.WithDefaultCallOptions(
			grpc.ForceCodec(cborCodec{}),
			grpc.MaxCallRecvMsgSize(MaxFromManager),
			grpc.MaxCallSendMsgSize(MaxFromAgent),
		),
	)
	if err != nil {
		return nil, fmt.Errorf("dial manager: %w", err)
	}
	return &Client{conn: conn}, nil
}

// Close ends every stream of the connection.
func (c *Client) Close() error { return c.conn.Close() }

// Session opens the session, until ctx ends.
func (c *Client) Session(ctx context.Context) (Stream[FromAgent, FromManager], error) {
	return open[FromAgent, FromManager](ctx, c, sessionMethod)
}

// Attached is the agent's end of a stream that a manager asked for.
type Attached interface {
	Stream[UpFrame, DownFrame]
	CloseSend() error // the agent has said all
}

// Attach opens a stream that the manager asked for, until ctx ends.
func (c *Client) Attach(ctx context.Context) (Attached, error) {
	return open[UpFrame, DownFrame](ctx, c, attachMethod)
}

func open[Out, In any](ctx context.Context, c *Client, method string) (*grpc.GenericClientStream[Out, In], error) {
	desc := &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}
	stream, err := c.conn.NewStream(ctx, desc, method)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", method, plain(err))
	}
	return &grpc.GenericClientStream[Out, In]{ClientStream: stream}, nil
}

// Blob fetches the content of a digest that the session's tasks name.
func (c *Client) Blob(ctx context.Context, session string, digest swarm.Digest) ([]byte, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := c.request(ctx, blobMethod, BlobRequest{Session: session, Digest: digest})
	var data []byte
	if err == nil {
		data, err = readChunks(stream, MaxBlob)
	}
	if err != nil {
		return nil, fmt.Errorf("fetch blob %s: %w", digest, plain(err))
	}
	return data, checkBlob(digest, data)
}

// Registry asks how a registry is reached that the session's tasks have images
// of. A manager of an older build knows of none.
func (c *Client) Registry(ctx context.Context, session, host string) (swarm.RegistryAccess, error) {
	access, err := call[swarm.RegistryAccess](ctx, c, registryMethod, RegistryRequest{Session: session, Host: host})
	if status.Code(err) == codes.Unimplemented {
		return swarm.RegistryAccess{}, nil
	}
	if err != nil {
		return swarm.RegistryAccess{}, fmt.Errorf("get access settings for registry %s: %w", host, err)
	}
	return access, nil
}

// request asks for a blob, whose pieces the stream gives.
func (c *Client) request(ctx context.Context, method string, request BlobRequest) (grpc.ClientStream, error) {
	stream, err := c.conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, method)
	if err == nil {
		err = stream.SendMsg(&request)
	}
	if err == nil {
		err = stream.CloseSend()
	}
	if err != nil && !errors.Is(err, io.EOF) { // io.EOF: the first piece's error says why
		return nil, err
	}
	return stream, nil
}

// ErrSessionOver is the response to a request of a session that has ended. It counts as Lost,
// so that the agent repeats the request in its next session instead of failing a task.
var ErrSessionOver = status.Error(codes.Unavailable, "the session is over: open another")

// Lost reports whether a connection is at fault, in err or in one of the errors that
// it holds: another connection, or a later try, may do better.
func Lost(err error) bool {
	switch e := err.(type) { //nolint:errorlint // this is the walk through what err holds
	case nil:
		return false
	case interface{ GRPCStatus() *status.Status }:
		switch e.GRPCStatus().Code() {
		case codes.Unavailable, codes.Canceled, codes.DeadlineExceeded:
			return true
		}
		return false
	case interface{ Unwrap() []error }:
		return slices.ContainsFunc(e.Unwrap(), Lost)
	}
	return Lost(errors.Unwrap(err))
}

// plain takes gRPC's prefix from an error, so that people read the sentence.
func plain(err error) error {
	if s, ok := status.FromError(err); ok && s.Message() != "" {
		return &remote{text: s.Message(), cause: err}
	}
	return err
}

type remote struct {
	text  string
	cause error
}

func (r *remote) Error() string { return r.text }
func (r *remote) Unwrap() error { return r.cause }
