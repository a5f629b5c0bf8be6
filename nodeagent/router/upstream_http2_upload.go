package router

import (
	"bytes"
	"errors"
	"io"
	"sync"
	"sync/atomic"

	"github.com/gitswarm/gitswarm/internal/util/h2"
)

// maxReplayBytes is how much of a streamed body is kept in case the replica refuses the request. A
// refused stream receives no more than its initial window, which is at most 1 MB in common servers.
// One more read of the body may be waiting to be sent.
const maxReplayBytes = 1<<20 + len(buffer{})

// http2Upload is the state of a request body that is streamed to an HTTP/2 replica.
type http2Upload struct {
	started   bool
	running   sync.WaitGroup
	reading   atomic.Bool // the upload may still read from the client
	committed atomic.Bool // the body will not be sent again
	replay    []byte      // all that has been read, until committed is set
}

// startUpload streams the request body while the response is being read. A small body that has
// already arrived, as in a unary gRPC call, needs no goroutine.
func (us *upstreamStream) startUpload() {
	us.upload.started = true
	us.upload.reading.Store(true)
	if client, ok := us.x.downstream.(*http2Stream); ok && us.x.body == io.Reader(client) {
		if n, complete := client.stream.Buffered(); complete && n <= maxBufferedBody {
			us.sendBody()
			return
		}
	}
	us.stream.SetWriteTimeout(us.x.idleTimeout())
	us.upload.running.Go(us.sendBody)
}

// sendBody copies the request body to the stream. Errors reach the reader of the response.
func (us *upstreamStream) sendBody() {
	x, b := us.x, bufferPool.Get().(*buffer)
	defer bufferPool.Put(b)
	defer us.upload.reading.Store(false)
	for {
		n, err := x.body.Read(b[:])
		us.upload.keep(b[:n])
		if x.received += int64(n); x.received > maxBufferedBody {
			us.conn.allowStall(x.idleTimeout())
		}
		switch {
		case errors.Is(err, io.EOF), err == nil && x.received == x.Length:
			us.sendLast(b[:n])
		case errors.As(err, new(h2.ResetError)):
			us.clientGone()
		case err != nil:
			us.stream.Abort(bodyError(err))
		case us.stream.WriteData(b[:n], false) == nil:
			continue
		}
		return
	}
}

func (us *upstreamStream) sendLast(data []byte) {
	us.upload.reading.Store(false)
	if client, ok := us.x.downstream.(*clientConn); ok { // reads no longer detect a disconnect
		us.stopWatch = client.watchDisconnect(false, us.clientGone)
	}
	_ = us.stream.WriteLast(data, us.x.trailer())
	us.startResponseTimeout()
}

func (u *http2Upload) keep(data []byte) {
	if u.committed.Load() || len(u.replay)+len(data) > maxReplayBytes {
		u.committed.Store(true)
		u.replay = nil
		return
	}
	u.replay = append(u.replay, data...)
}

// rewindUpload prepares the body of a refused request to be read again, and reports whether that is
// possible. A pending read from an HTTP/1.1 client cannot be interrupted without loss, so it is
// left to complete.
func (us *upstreamStream) rewindUpload() bool {
	x, u := us.x, &us.upload
	if client, ok := x.downstream.(*http2Stream); ok {
		client.stream.InterruptReads(true)
		defer client.stream.InterruptReads(false)
	}
	if u.running.Wait(); u.committed.Load() {
		return false
	}
	x.body, x.received = io.MultiReader(bytes.NewReader(u.replay), x.body), 0
	return true
}

// stopUpload waits until the upload has stopped using the exchange. The stream must be closed.
func (us *upstreamStream) stopUpload() {
	if us.upload.reading.Load() {
		us.x.downstream.abortRead()
	}
	us.upload.running.Wait()
}
