package dispatcher

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	queryTimeout         = 5 * time.Second // for queries to many nodes
	maxConcurrentQueries = 32
)

var errOlderBuild = errors.New("runs an older build")

// callNode sends a request to a node and returns its only response.
func callNode[In, Out any](ctx context.Context, s *streams, node swarm.NodeID, rpc wire.RPC[In, Out], request In) (none Out, _ error) {
	a, err := s.open(ctx, node, rpc.Request(request), 0)
	if err != nil {
		return none, err
	}
	defer a.close()
	defer context.AfterFunc(ctx, a.close)()
	return receive(a, rpc)
}

// receive returns the next response on a stream that must have one.
func receive[In, Out any](a *attached, rpc wire.RPC[In, Out]) (none Out, _ error) {
	frame, err := a.recv()
	if errors.Is(err, io.EOF) {
		err = fmt.Errorf("node %q: %w", a.node, io.ErrUnexpectedEOF)
	}
	if err != nil {
		return none, err
	}
	response, supported := rpc.Response(frame)
	if !supported {
		return none, fmt.Errorf("node %q %w that does not support %s: run `gitswarm cluster upgrade`", a.node, errOlderBuild, rpc.Feature)
	}
	return response, nil
}

// reply is one node's response to queryNodes.
type reply[Out any] struct {
	index int // in the list of nodes
	node  swarm.NodeID
	value Out
	err   error
}

// queryNodes queries the included nodes concurrently, and returns their replies in the order of nodes.
func queryNodes[Out any](nodes []swarm.Node, include func(swarm.Node) bool, query func(swarm.NodeID) (Out, error)) (replies []*reply[Out]) {
	var group errgroup.Group
	group.SetLimit(maxConcurrentQueries)
	for i, node := range nodes {
		if include(node) {
			r := &reply[Out]{index: i, node: node.ID}
			replies = append(replies, r)
			group.Go(func() error { r.value, r.err = query(r.node); return nil })
		}
	}
	_ = group.Wait() // the errors are in the replies
	return replies
}

func isReady(node swarm.Node) bool { return node.State == swarm.NodeReady }
