package dispatcher

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/swarm"
)

// maxPassed is how many managers a request for a stream may come through: one
// that leads, and the one that has the session.
const maxPassed = 2

// ErrNotConnected means that a node has no session. It may not be marked as down yet.
var ErrNotConnected = errors.New("not connected to any manager")

// find returns the address of the manager to ask for a stream of the node; none
// means this one. A node that is not down has a moment to connect: after a
// manager went, its agents have yet to find another.
func (s *streams) find(ctx context.Context, node swarm.NodeID, passed int) (address string, err error) {
	late := time.NewTimer(attachTimeout)
	defer late.Stop()
	for {
		address, changed := s.agents.locate(node)
		if address != "" && passed == maxPassed {
			return "", fmt.Errorf("node %q is connecting to another manager: try again", node)
		}
		if changed == nil {
			return address, nil
		}
		select {
		case <-changed:
		case <-late.C:
			return "", fmt.Errorf("node %q is %w", node, ErrNotConnected)
		case <-ctx.Done():
			return "", ctx.Err()
		}
	}
}

// relayed opens a stream of a node through the manager at address.
func (s *streams) relayed(ctx context.Context, address string, node swarm.NodeID, request wire.Open, passed int) (*attached, error) {
	lasting, cancel := context.WithCancel(context.WithoutCancel(ctx)) // its owner closes it
	opened := context.AfterFunc(ctx, cancel)                          // until then whoever asks may give up
	stream, err := s.peers.Relay(lasting, address)
	if err == nil {
		err = stream.Send(&wire.RelayFrame{Node: node, Open: &request, Passed: passed + 1})
	}
	if !opened() {
		err = ctx.Err()
	}
	if err != nil {
		cancel()
		return nil, fmt.Errorf("reach node %q through the manager at %s: %w", node, address, err)
	}
	a := newAttached(node)
	a.stream = far{stream}
	go func() { // ends when the owner is done with it
		<-a.over
		cancel()
	}()
	return a, nil
}

// far is a node's stream at another manager.
type far struct{ wire.Relayed }

// Send gives the node a frame.
func (f far) Send(frame *wire.DownFrame) error {
	return f.Relayed.Send(&wire.RelayFrame{Down: frame})
}

// Relay joins another manager to a stream of a node: one whose session is here,
// or, if this manager leads, wherever that is.
func (s *streams) Relay(stream wire.Stream[wire.UpFrame, wire.RelayFrame]) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	if first.Open == nil || first.Node == "" || first.Passed > maxPassed {
		return errors.New("the first frame must request a stream from a node")
	}
	a, err := s.open(stream.Context(), first.Node, *first.Open, first.Passed)
	if err != nil {
		return err
	}
	defer a.close()

	go func() { // ends with the stream
		defer a.close()
		for {
			frame, err := stream.Recv()
			if err != nil {
				return
			}
			if frame.Down != nil {
				_ = a.stream.Send(frame.Down) // fails once the node is done, but its last frames may still be unread
			}
		}
	}()
	for {
		up, err := a.stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		up.Stream = ""
		if err := stream.Send(up); err != nil {
			return err
		}
	}
}
