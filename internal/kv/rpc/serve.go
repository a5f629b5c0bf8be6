package rpc

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/kv"
)

// clientTimeout is how long a node can stay silent before its blocking queries are dropped.
const clientTimeout = 15 * time.Second

// drainTimeout is how long a server that stops waits for nodes to finish their writes.
const drainTimeout = time.Second

// Serve serves the connections of nodes until ctx is done and they are drained. backendFor returns
// the store as a connection's node may use it.
func Serve(ctx context.Context, listener net.Listener, backendFor func(net.Conn) kv.Backend) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = listener.Close() })
	for {
		conn, err := listener.Accept()
		if err != nil {
			if ctx.Err() != nil || errors.Is(err, net.ErrClosed) {
				return nil
			}
			return fmt.Errorf("accept key-value connections: %w", err)
		}
		wg.Go(func() { serveConn(ctx, conn, backendFor(conn)) })
	}
}

func serveConn(ctx context.Context, conn net.Conn, backend kv.Backend) {
	var wg sync.WaitGroup
	defer wg.Wait()
	s := newStream(conn)
	defer context.AfterFunc(ctx, func() {
		time.AfterFunc(drainTimeout, s.close)
		s.send(message{Draining: true}, nil)
	})()
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	silence := time.AfterFunc(clientTimeout, s.close)
	defer silence.Stop()

	var cancels sync.Map // of the requests in progress, by ID
	s.run(observedReader{conn, func() { silence.Reset(clientTimeout) }}, maxRequestSize, func(m message) {
		switch {
		case m.Request != nil:
			ctx, cancel := context.WithCancel(ctx)
			cancels.Store(m.ID, cancel)
			wg.Go(func() {
				defer cancels.Delete(m.ID)
				defer cancel()
				if response, err := backend.Do(ctx, *m.Request); ctx.Err() == nil {
					s.send(reply(m.ID, response, err), ctx.Done())
				}
			})
		case m.ID == 0:
			s.trySend(m)
		default:
			if cancel, ok := cancels.Load(m.ID); ok {
				cancel.(context.CancelFunc)()
			}
		}
	})
}

func reply(id uint64, response kv.Response, err error) message {
	if err == nil {
		return message{ID: id, Response: &response}
	}
	failure, ok := errors.AsType[*kv.Error](err)
	if !ok {
		failure = kv.Errorf(kv.Unavailable, "%v", err)
	}
	return message{ID: id, Error: failure}
}
