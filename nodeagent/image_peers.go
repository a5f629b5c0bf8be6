package nodeagent

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/nodeagent/internal/imagetransfer"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	findPeerTimeout = 6 * time.Second
	// A download without a registry keeps looking for a peer long enough to outlast a leader change.
	findPeerRetryFor = 15 * time.Second

	// How long a pull waits for a direct connection. The wait is shorter if the last one failed.
	imageDirectTimeout      = 1500 * time.Millisecond
	imageDirectRetryTimeout = 300 * time.Millisecond
)

// imagePeers is the agent's state for pulls from other nodes.
type imagePeers struct {
	waiting sync.Map    // token → peerWaiter
	blocked atomic.Bool // the last attempt found no direct connection
}

// peerWaiter is a pull that waits for the leader to connect it to a peer.
type peerWaiter struct {
	conns  chan imageConn
	gaveUp <-chan struct{}
}

// imageConn is a connection to a peer. Closing it also ends the stream to the leader.
type imageConn struct {
	io.ReadWriteCloser
	relayed bool
	end     func()
}

func (c imageConn) Close() error {
	defer c.end()
	return c.ReadWriteCloser.Close()
}

// connectImagePeer is an imagetransfer.Connector.
func (a *Agent) connectImagePeer(ctx context.Context, request imagetransfer.Request) (*imagetransfer.Peer, error) {
	for began := time.Now(); ; {
		peer, err := a.findImagePeer(ctx, request)
		if err == nil || request.Registry || time.Since(began) > findPeerRetryFor || sleep.For(ctx, time.Second) != nil {
			return peer, err
		}
	}
}

func (a *Agent) findImagePeer(ctx context.Context, request imagetransfer.Request) (*imagetransfer.Peer, error) {
	a.link.mu.Lock()
	client, session := a.link.client, a.link.session
	a.link.mu.Unlock()
	if client == nil {
		return nil, errors.New("no manager is reachable")
	}
	ctx, cancel := context.WithTimeout(ctx, findPeerTimeout)
	defer cancel()
	token, waiter := rand.Text(), peerWaiter{conns: make(chan imageConn), gaveUp: ctx.Done()}
	a.peers.waiting.Store(token, waiter)
	defer a.peers.waiting.Delete(token)

	found, err := client.FindImagePeer(ctx, wire.ImagePeerRequest{Session: session, Manifest: request.Manifest, Token: token, Exclude: request.Exclude})
	if err != nil {
		return nil, err
	}
	if found.Peer == "" {
		return nil, &imagetransfer.NoPeerError{Manifests: found.Manifests}
	}
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case conn := <-waiter.conns:
		if conn.relayed && request.Registry {
			conn.Close()
			a.log.Warn("cannot connect to the node that has an image; using the registry (is TCP port 23772 open?)", "node", found.Peer)
			return nil, imagetransfer.ErrBlocked
		}
		a.log.Info("pulling image from another node", "digest", request.Manifest, "node", found.Peer, "relayed", conn.relayed)
		return imagetransfer.NewPeer(ctx, found.Peer, conn)
	}
}

// receiveImage hands a connection to the pull that asked for it. The connection ends with the
// leader's stream, and therefore when either node is removed.
func (a *Agent) receiveImage(ctx context.Context, manager *syncStream, command wire.ImageCommand) error {
	found, ok := a.peers.waiting.LoadAndDelete(command.Token)
	if !ok {
		return errors.New("the pull was canceled")
	}
	waiter := found.(peerWaiter)
	ctx, end := context.WithCancel(ctx)
	defer end()
	timeout := imageDirectTimeout
	if a.peers.blocked.Load() {
		timeout = imageDirectRetryTimeout
	}
	conn, relayed, err := a.meetPeer(ctx, manager, command.Peer, command.Ticket, timeout)
	if err != nil {
		return err
	}
	defer conn.Close()
	a.peers.blocked.Store(relayed)
	select {
	case waiter.conns <- imageConn{conn, relayed, end}:
		<-ctx.Done()
	case <-waiter.gaveUp:
	case <-ctx.Done():
	}
	return nil
}

// sendImage serves the blobs of one image to one peer.
func (a *Agent) sendImage(ctx context.Context, store blobStore, manager *syncStream, command wire.ImageCommand) error {
	conn, _, err := a.meetPeer(ctx, manager, command.Peer, command.Ticket, 0)
	if err != nil {
		return err
	}
	imagetransfer.Serve(ctx, conn, func(ctx context.Context, blob swarm.Digest, offset int64) (io.ReadCloser, error) {
		return store.ServeBlob(ctx, command.Manifest, blob, offset)
	})
	return nil
}
