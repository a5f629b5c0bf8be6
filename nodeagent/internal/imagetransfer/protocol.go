// Package imagetransfer moves the blobs of one image between nodes, and continues at another node
// or at the registry when a transfer fails. The protocol is HTTP/2 over a connection that the caller
// has authenticated: GET /DIGEST?offset=N. The package neither chooses peers nor verifies digests.
package imagetransfer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

const (
	frameSize    = 256 << 10
	streamWindow = 2 << 20 // bytes that a receiver buffers for each blob
)

func protocols() *http.Protocols {
	var p http.Protocols
	p.SetUnencryptedHTTP2(true)
	return &p
}

// An Opener returns the content of a blob, starting at an offset.
type Opener func(ctx context.Context, digest swarm.Digest, offset int64) (io.ReadCloser, error)

// Serve answers a Peer's requests until the connection ends or ctx is done. It closes the connection.
func Serve(ctx context.Context, conn io.ReadWriteCloser, open Opener) {
	defer conn.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	server := http.Server{
		Protocols: protocols(), ErrorLog: log.New(io.Discard, "", 0), // the receiver reports failures
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { serveBlob(w, r, open) }),
	}
	_ = server.Serve(&singleListener{conn: netConn{conn, cancel}, done: ctx.Done()}) // always net.ErrClosed
}

func serveBlob(w http.ResponseWriter, r *http.Request, open Opener) {
	offset, err := strconv.ParseUint(r.URL.Query().Get("offset"), 10, 63)
	if err != nil {
		http.Error(w, "invalid offset", http.StatusBadRequest)
		return
	}
	blob, err := open(r.Context(), swarm.Digest(strings.TrimPrefix(r.URL.Path, "/")), int64(offset))
	if err != nil {
		http.Error(w, err.Error(), http.StatusNotFound)
		return
	}
	defer blob.Close()
	if _, err := io.CopyBuffer(w, blob, make([]byte, frameSize)); err != nil {
		panic(http.ErrAbortHandler) // resets the stream, so that the receiver does not see a normal end
	}
}

// A Peer is a connection to a node that serves an image.
type Peer struct {
	node     swarm.NodeID
	conn     io.Closer
	client   *http.ClientConn
	received atomic.Bool // it has sent some content
}

// NewPeer returns a client for the node at the other end of conn, and takes ownership of conn.
func NewPeer(ctx context.Context, node swarm.NodeID, conn io.ReadWriteCloser) (*Peer, error) {
	transport := &http.Transport{
		Protocols: protocols(), DisableCompression: true,
		HTTP2:       &http.HTTP2Config{MaxReadFrameSize: frameSize, MaxReceiveBufferPerStream: streamWindow},
		DialContext: func(context.Context, string, string) (net.Conn, error) { return netConn{conn, func() {}}, nil },
	}
	client, err := transport.NewClientConn(ctx, "http", "peer:80")
	if err != nil {
		conn.Close()
		return nil, err
	}
	return &Peer{node: node, conn: conn, client: client}, nil
}

func (p *Peer) open(ctx context.Context, digest swarm.Digest, offset int64) (io.ReadCloser, error) {
	request, err := http.NewRequest(http.MethodGet, fmt.Sprintf("http://peer/%s?offset=%d", digest, offset), nil)
	if err != nil {
		return nil, err
	}
	response, err := p.client.RoundTrip(request.WithContext(ctx))
	if err == nil && response.StatusCode != http.StatusOK {
		reason, _ := io.ReadAll(io.LimitReader(response.Body, 512)) // a partial reason will do
		response.Body.Close()
		err = errors.New(strings.TrimSpace(string(reason)))
	}
	if err != nil {
		return nil, err
	}
	return response.Body, nil
}

// netConn adapts a stream to net/http. No timeouts are configured there, so it needs no deadlines.
type netConn struct {
	io.ReadWriteCloser
	closed func()
}

func (c netConn) Close() error {
	defer c.closed()
	return c.ReadWriteCloser.Close()
}

func (netConn) LocalAddr() net.Addr              { return new(net.TCPAddr) }
func (netConn) RemoteAddr() net.Addr             { return new(net.TCPAddr) }
func (netConn) SetDeadline(time.Time) error      { return nil }
func (netConn) SetReadDeadline(time.Time) error  { return nil }
func (netConn) SetWriteDeadline(time.Time) error { return nil }

// singleListener yields one connection, and then blocks until done is closed.
type singleListener struct {
	conn net.Conn
	done <-chan struct{}
}

func (l *singleListener) Accept() (net.Conn, error) {
	if conn := l.conn; conn != nil {
		l.conn = nil
		return conn, nil
	}
	<-l.done
	return nil, net.ErrClosed
}

func (*singleListener) Close() error   { return nil }
func (*singleListener) Addr() net.Addr { return new(net.TCPAddr) }
