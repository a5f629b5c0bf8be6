package wire

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/gitswarm/gitswarm/swarm"
)

var (
	// ErrUnreached means that there was no connection: nothing was sent.
	ErrUnreached = errors.New("the manager is unreachable")
	// ErrUnknown means that the manager's build is too old for the call.
	ErrUnknown = errors.New("the manager does not support this call")
)

// ManagerServer is what a manager does for the others. Whoever implements it
// may trust that a manager calls.
type ManagerServer interface {
	// Propose puts an entry into the log, at the leader.
	Propose(ctx context.Context, entry []byte) (ProposeReply, error)
	// ReadIndex is the leader's, once it has made sure that it leads.
	ReadIndex(context.Context) (ProposeReply, error)
	// Beat tells the leader of the agents at another manager.
	Beat(context.Context, Beat) (BeatReply, error)
	// PutBlob keeps content durably, if it is what its name says.
	PutBlob(ctx context.Context, digest swarm.Digest, from io.Reader) error
	// GetBlob gives content, of any size. What it wrote counts for nothing if it
	// returns an error.
	GetBlob(ctx context.Context, digest swarm.Digest, to io.Writer) error
	// Fill gets what the state names and this manager lacks from the others.
	Fill(context.Context) (Filled, error)
	// Locate takes where managers are, and tells the same.
	Locate(context.Context, Locations) (Locations, error)
	// GrantLeases and ConnectImagePeer serve, at the leader, what agents ask other managers.
	GrantLeases(context.Context, LeaseRequest) (LeaseResponse, error)
	ConnectImagePeer(context.Context, ImagePeerRequest) (ImagePeerResponse, error)
	// Relay joins the caller to a stream of a node whose session is here.
	Relay(Stream[UpFrame, RelayFrame]) error
}

// maxEntry bounds a log entry that one manager forwards to another, in bytes.
const maxEntry = 17 << 20

// ProposeReply says what became of an entry, or where the log is.
type ProposeReply struct {
	Index   uint64  `cbor:"1,keyasint,omitempty"` // also where the state refused the entry
	Refusal Refusal `cbor:"2,keyasint,omitempty"`
	Reason  string  `cbor:"3,keyasint,omitempty"` // in words, where there is a Refusal
}

// Refusal says why an entry was not taken, so that the caller can tell these
// apart; what is in the words is for people.
type Refusal int

// The refusals. Other errors are errors of the call.
const (
	RefusedStale     Refusal = 1 // the decision was taken on an older record
	RefusedNotFound  Refusal = 2 // what the command speaks of is not there
	RefusedNotLeader Refusal = 3 // the manager asked does not lead, or not any more
	RefusedLevel     Refusal = 4 // a voter's build does not know the command
	RefusedOther     Refusal = 5 // the state refused it for the reason in words
)

// Beat is what a manager tells the leader of its agents' sessions: many signs
// of life in one message, outside the log.
type Beat struct {
	Manager  swarm.NodeID   `cbor:"1,keyasint,omitempty"`
	Index    uint64         `cbor:"2,keyasint,omitempty"` // of the state that the manager's assignments are made from
	Full     bool           `cbor:"3,keyasint,omitempty"` // Sessions are all there are; what was said before counts no more
	Sessions []swarm.NodeID `cbor:"4,keyasint,omitempty"` // that began, or all of them
	Ended    []swarm.NodeID `cbor:"5,keyasint,omitempty"` // nodes without a session here any more
	Heard    []swarm.NodeID `cbor:"6,keyasint,omitempty"` // gave a sign of life since the last Beat
	Behind   []Reach        `cbor:"7,keyasint,omitempty"` // sessions that have not reached Index
}

// Reach is how far a node has come: it acts as the assignment of Index wants.
type Reach struct {
	Node  swarm.NodeID `cbor:"1,keyasint,omitempty"`
	Index uint64       `cbor:"2,keyasint,omitempty"`
}

// BeatReply is the leader's answer.
type BeatReply struct {
	Refused bool `cbor:"1,keyasint,omitempty"` // the manager asked does not lead
	Full    bool `cbor:"2,keyasint,omitempty"` // the leader does not know the sessions: send all of them

	Clock time.Time `cbor:"3,keyasint,omitzero"` // the leader's wall clock
}

// RelayFrame is one message of the manager that reaches through. Open is set
// in the first alone.
type RelayFrame struct {
	Node   swarm.NodeID `cbor:"1,keyasint,omitempty"` // whose stream is asked for
	Open   *Open        `cbor:"2,keyasint,omitempty"`
	Passed int          `cbor:"3,keyasint,omitempty"` // managers that this came through; bounded, so that it never runs in a circle
	Down   *DownFrame   `cbor:"4,keyasint,omitempty"`
}

// Filled says that a manager has all content that the state names, but for some.
type Filled struct {
	Missing []swarm.Digest `cbor:"1,keyasint,omitempty"`
	Came    int            `cbor:"2,keyasint,omitempty"` // just now
}

// blobHead comes before the pieces of a blob.
type blobHead struct {
	Digest swarm.Digest `cbor:"1,keyasint,omitempty"`
}

// nothing is an answer without content.
type nothing struct{}

const (
	managersService = "gitswarm.Managers"
	proposeMethod   = "/" + managersService + "/Propose"
	indexMethod     = "/" + managersService + "/ReadIndex"
	beatMethod      = "/" + managersService + "/Beat"
	putBlobMethod   = "/" + managersService + "/PutBlob"
	getBlobMethod   = "/" + managersService + "/GetBlob"
	fillMethod      = "/" + managersService + "/Fill"
	relayMethod     = "/" + managersService + "/Relay"
)

var managersDescription = grpc.ServiceDesc{
	ServiceName: managersService,
	HandlerType: (*ManagerServer)(nil),
	Methods: []grpc.MethodDesc{
		unary("ReadIndex", managerCalls, func(s ManagerServer, ctx context.Context, _ nothing) (ProposeReply, error) { return s.ReadIndex(ctx) }),
		unary("Fill", managerCalls, func(s ManagerServer, ctx context.Context, _ nothing) (Filled, error) { return s.Fill(ctx) }),
		unary("Beat", managerCalls, ManagerServer.Beat),
		unary("Locate", managerCalls, locate),
		unary("ConnectImagePeer", managerCalls, ManagerServer.ConnectImagePeer),
		unary("GrantLeases", managerCalls, ManagerServer.GrantLeases),
	},
	Streams: []grpc.StreamDesc{
		streaming("Propose", managerCalls, servePropose),
		streaming("PutBlob", managerCalls, servePutBlob),
		streaming("GetBlob", managerCalls, serveGetBlob),
		streaming("Relay", managerCalls, serveRelay),
	},
}

func servePropose(server ManagerServer, stream grpc.ServerStream) error {
	entry, err := readChunks(stream, maxEntry)
	if err != nil {
		return err
	}
	reply, err := server.Propose(stream.Context(), entry)
	if err != nil {
		return err
	}
	return stream.SendMsg(&reply)
}

func serveRelay(server ManagerServer, stream grpc.ServerStream) error {
	return server.Relay(&grpc.GenericServerStream[RelayFrame, UpFrame]{ServerStream: stream})
}

func serveGetBlob(server ManagerServer, stream grpc.ServerStream) error {
	var request BlobRequest
	if err := stream.RecvMsg(&request); err != nil {
		return err
	}
	pieces := bufio.NewWriterSize(chunkWriter{stream}, ChunkSize)
	if err := server.GetBlob(stream.Context(), request.Digest, pieces); err != nil {
		return err
	}
	return pieces.Flush()
}

func servePutBlob(server ManagerServer, stream grpc.ServerStream) error {
	var head blobHead
	if err := stream.RecvMsg(&head); err != nil {
		return err
	}
	if err := server.PutBlob(stream.Context(), head.Digest, &chunkReader{from: stream}); err != nil {
		return err
	}
	return stream.SendMsg(&nothing{})
}

// Propose forwards an entry to the manager, which must lead. Error:
// ErrUnreached.
func (c *Client) Propose(ctx context.Context, entry []byte) (reply ProposeReply, err error) {
	if err := c.give(ctx, proposeMethod, nil, bytes.NewReader(entry), &reply); err != nil {
		return reply, fmt.Errorf("forward entry: %w", plain(err))
	}
	return reply, nil
}

// ReadIndex asks the manager, which must lead, where the log is.
func (c *Client) ReadIndex(ctx context.Context) (ProposeReply, error) {
	return call[ProposeReply](ctx, c, indexMethod, nothing{})
}

// Beat tells the manager, which should lead, of the agents at this one.
func (c *Client) Beat(ctx context.Context, beat Beat) (BeatReply, error) {
	return call[BeatReply](ctx, c, beatMethod, beat)
}

// Fill has the manager get the content that the state names, see
// ManagerServer. Error: ErrUnknown.
func (c *Client) Fill(ctx context.Context) (Filled, error) {
	filled, err := call[Filled](ctx, c, fillMethod, nothing{})
	if status.Code(err) == codes.Unimplemented {
		err = fmt.Errorf("%w: %w", ErrUnknown, err)
	}
	return filled, err
}

// PutBlob gives the manager content, which is durable there once this returns.
// Of the content, a piece is in memory at a time.
func (c *Client) PutBlob(ctx context.Context, digest swarm.Digest, from io.Reader) error {
	if err := c.give(ctx, putBlobMethod, &blobHead{Digest: digest}, bufio.NewReaderSize(from, ChunkSize), &nothing{}); err != nil {
		return fmt.Errorf("upload blob %s: %w", digest, plain(err))
	}
	return nil
}

// give sends a first message, if there is one, then content in pieces, and
// reads the answer.
func (c *Client) give(ctx context.Context, method string, first any, from io.Reader, answer any) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := c.conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrUnreached, plain(err))
	}
	if first != nil {
		err = stream.SendMsg(first)
	}
	if err == nil {
		_, err = io.Copy(chunkWriter{stream}, from)
	}
	if err == nil {
		err = stream.CloseSend()
	}
	if err == nil || errors.Is(err, io.EOF) { // io.EOF: the answer says why
		err = stream.RecvMsg(answer)
	}
	return err
}

// GetBlob fetches content from the manager. What was written counts for nothing
// where an error follows; whether it is what its name says is for the caller to
// find out.
func (c *Client) GetBlob(ctx context.Context, digest swarm.Digest, to io.Writer) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := c.request(ctx, getBlobMethod, BlobRequest{Digest: digest})
	if err == nil {
		_, err = io.Copy(to, &chunkReader{from: stream})
	}
	if err != nil {
		return fmt.Errorf("fetch blob %s: %w", digest, plain(err))
	}
	return nil
}

// Relayed is the near end of a stream of a node at another manager.
type Relayed interface {
	Stream[RelayFrame, UpFrame]
	CloseSend() error
}

// Relay opens a stream through the manager, until ctx ends.
func (c *Client) Relay(ctx context.Context) (Relayed, error) {
	return open[RelayFrame, UpFrame](ctx, c, relayMethod)
}
