package imagetransfer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"

	"github.com/gitswarm/gitswarm/swarm"
)

// How many connections to peers a download tries.
const (
	maxAttempts                = 3
	maxAttemptsWithoutRegistry = 8
)

// Errors of a Connector.
var (
	ErrNoPeer  = errors.New("no reachable node has the image")
	ErrBlocked = errors.New("there is no direct connection to the node that has the image")
)

// NoPeerError is ErrNoPeer with the manifests that the leader has already read. A download uses
// them, because registries count each request for one against their rate limit.
type NoPeerError struct{ Manifests map[swarm.Digest][]byte }

func (*NoPeerError) Error() string { return ErrNoPeer.Error() }
func (*NoPeerError) Unwrap() error { return ErrNoPeer }

// Request describes the peer that a download needs.
type Request struct {
	Manifest swarm.Digest
	Exclude  []swarm.NodeID
	Registry bool // the registry is an alternative, so neither wait long nor relay through the managers
}

// A Connector connects to a node that can serve an image. The connection outlives ctx.
type Connector func(context.Context, Request) (*Peer, error)

// Traffic counts the bytes that downloads have received.
type Traffic struct{ Peers, Registries atomic.Uint64 }

// A Download reads the blobs of one image from one peer at a time. Once it has run out of peers, it
// never returns to them, so other nodes can follow it without forming a cycle.
type Download struct {
	connect    Connector
	traffic    *Traffic
	atRegistry atomic.Bool

	lock    chan struct{} // held while connecting; guards the rest
	request Request
	peer    *Peer
	used    []swarm.NodeID
	failure error // of the last peer
	err     error // why there are no more peers
}

// NewDownload returns a Download, which connects when the first blob is read. The caller must close it.
func NewDownload(connect Connector, request Request, traffic *Traffic) *Download {
	return &Download{connect: connect, request: request, traffic: traffic, lock: make(chan struct{}, 1)}
}

// AtRegistry reports whether the download has turned to the registry.
func (d *Download) AtRegistry() bool { return d.atRegistry.Load() }

// Close ends the download. It returns the peers that it used, and whether it gave up because of
// ErrBlocked.
func (d *Download) Close() (used []swarm.NodeID, blocked bool) {
	d.lock <- struct{}{}
	defer func() { <-d.lock }()
	if d.peer != nil {
		d.peer.conn.Close()
	}
	blocked = errors.Is(d.err, ErrBlocked)
	d.peer, d.err = nil, io.ErrClosedPipe
	return d.used, blocked
}

// currentPeer returns the peer to read from, or the reason why there is none.
func (d *Download) currentPeer(ctx context.Context) (*Peer, error) {
	d.lock <- struct{}{}
	defer func() { <-d.lock }()
	if d.peer != nil || d.err != nil {
		return d.peer, d.err
	}
	if len(d.used) == maxAttemptsWithoutRegistry || len(d.used) == maxAttempts && d.request.Registry {
		d.err = ErrNoPeer
	} else if d.peer, d.err = d.connect(ctx, d.request); d.err == nil {
		d.used = append(d.used, d.peer.node)
		return d.peer, nil
	}
	if d.failure != nil {
		d.err = fmt.Errorf("%w (%w)", d.err, d.failure)
	}
	d.atRegistry.Store(d.request.Registry)
	return nil, d.err
}

// drop disconnects from a peer that has failed. If it was making progress, it may be chosen again:
// a leader change also ends connections.
func (d *Download) drop(peer *Peer, err error) {
	d.lock <- struct{}{}
	defer func() { <-d.lock }()
	if d.peer != peer {
		return
	}
	peer.conn.Close()
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	d.peer, d.failure = nil, fmt.Errorf("node %q: %w", peer.node, err)
	if errors.Is(err, errStalled) || !peer.received.Load() {
		d.request.Exclude = append(d.request.Exclude, peer.node)
	}
}

// Open returns a reader for a blob, whose size may be 0 if it is unknown. When a peer fails, the
// reader continues at the same offset with the next one, and finally with registry, if that is not nil.
func (d *Download) Open(ctx context.Context, blob swarm.ImageBlob, registry Opener) io.ReadSeekCloser {
	return &blobReader{ctx: ctx, download: d, blob: blob, registry: registry}
}

type blobReader struct {
	ctx      context.Context
	download *Download
	blob     swarm.ImageBlob
	registry Opener

	offset int64
	body   io.ReadCloser // nil between sources
	peer   *Peer         // nil unless the source is a peer
}

func (r *blobReader) Read(p []byte) (int, error) {
	for r.ctx.Err() == nil {
		n, err := r.readSource(p)
		r.offset += int64(n)
		if r.peer == nil {
			r.download.traffic.Registries.Add(uint64(n))
			if r.registry != nil && errors.Is(err, errStalled) {
				err = fmt.Errorf("the registry %w", err)
			}
			return n, err
		}
		if n > 0 { // an error recurs in the next read
			r.peer.received.Store(true)
			r.download.traffic.Peers.Add(uint64(n))
			return n, nil
		}
		if err == nil || errors.Is(err, io.EOF) && r.offset >= max(r.blob.Size, 1) {
			return 0, err
		}
		r.download.drop(r.peer, err)
		r.Close()
	}
	return 0, r.ctx.Err()
}

func (r *blobReader) readSource(p []byte) (n int, err error) {
	if r.body == nil {
		if r.peer, err = r.download.currentPeer(r.ctx); err == nil {
			r.body, err = withStallTimeout(r.peer.open, stallTimeout)(r.ctx, r.blob.Digest, r.offset)
		} else if none, ok := errors.AsType[*NoPeerError](err); ok && r.offset < int64(len(none.Manifests[r.blob.Digest])) {
			r.body, err = io.NopCloser(bytes.NewReader(none.Manifests[r.blob.Digest][r.offset:])), nil
		} else if r.registry != nil {
			r.body, err = withStallTimeout(r.registry, registryStallTimeout)(r.ctx, r.blob.Digest, r.offset)
		}
		if err != nil {
			return 0, err
		}
	}
	return r.body.Read(p)
}

// Seek lets containerd resume a blob that an earlier pull left incomplete.
func (r *blobReader) Seek(offset int64, whence int) (int64, error) {
	if whence != io.SeekStart {
		return 0, errors.ErrUnsupported
	}
	r.offset = offset
	return offset, r.Close()
}

func (r *blobReader) Close() error {
	if r.body != nil {
		r.body.Close()
		r.body = nil
	}
	return nil
}
