package peers

import (
	"context"
	"errors"
	"io"

	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/blobs"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

var _ wire.ManagerServer = Answers{}

// Sessions are those of the agents that are connected here; the dispatcher is one.
type Sessions interface {
	Beat(context.Context, wire.Beat) (wire.BeatReply, error)
	Relay(wire.Stream[wire.UpFrame, wire.RelayFrame]) error
	GrantLeases(context.Context, wire.LeaseRequest) (wire.LeaseResponse, error)
	ConnectImagePeer(context.Context, wire.ImagePeerRequest) (wire.ImagePeerResponse, error)
}

// Keeper gets the blobs that the state names and this manager lacks; the manager is one.
type Keeper interface {
	FillBlobs(context.Context) (came int, missing []swarm.Digest, err error)
}

// Answers answers the calls of other managers.
type Answers struct {
	Sessions              // required
	Store    *store.Store // required
	Content  *blobs.Blobs // required
	Keeper   Keeper       // required
}

// Propose puts another manager's entry into the log.
func (a Answers) Propose(ctx context.Context, entry []byte) (wire.ProposeReply, error) {
	index, err := a.Store.Accept(ctx, entry)
	return reply(index, err)
}

// ReadIndex returns the newest index of the log, if this manager leads.
func (a Answers) ReadIndex(ctx context.Context) (wire.ProposeReply, error) {
	index, err := a.Store.ReadIndex(ctx)
	return reply(index, err)
}

// PutBlob stores a blob that another manager sends.
func (a Answers) PutBlob(ctx context.Context, digest swarm.Digest, from io.Reader) error {
	return a.Content.Take(ctx, digest, from)
}

// GetBlob sends a blob to another manager.
func (a Answers) GetBlob(ctx context.Context, digest swarm.Digest, to io.Writer) error {
	return a.Content.Give(ctx, digest, to)
}

// Fill gets the blobs that this manager lacks.
func (a Answers) Fill(ctx context.Context) (wire.Filled, error) {
	came, missing, err := a.Keeper.FillBlobs(ctx)
	return wire.Filled{Came: came, Missing: missing}, err
}

// causes are the errors that stay the same for the calling manager.
func causes() map[wire.Refusal]error {
	return map[wire.Refusal]error{
		wire.RefusedStale: store.ErrStale, wire.RefusedNotFound: store.ErrNotFound,
		wire.RefusedNotLeader: store.ErrNotLeader, wire.RefusedLevel: store.ErrLevel,
	}
}

// reply says what became of an entry. An error without an index that is none of
// the causes is the call's: the entry may still get into the log.
func reply(index uint64, err error) (wire.ProposeReply, error) {
	if err == nil {
		return wire.ProposeReply{Index: index}, nil
	}
	r := wire.ProposeReply{Index: index, Reason: err.Error()}
	if !errors.Is(err, store.ErrUncertain) {
		for kind, cause := range causes() {
			if errors.Is(err, cause) {
				r.Refusal = kind
			}
		}
	}
	switch {
	case r.Refusal != 0:
		return r, nil
	case index > 0:
		r.Refusal = wire.RefusedOther
		return r, nil
	}
	return wire.ProposeReply{}, err
}

// refusal is the error that reply was made from.
func refusal(r wire.ProposeReply) error {
	if r.Refusal == 0 {
		return nil
	}
	return refused{reason: r.Reason, cause: causes()[r.Refusal]}
}

// refused is another manager's error, in its words.
type refused struct {
	reason string
	cause  error
}

func (r refused) Error() string { return r.reason }
func (r refused) Unwrap() error { return r.cause }
