package router

import (
	"cmp"
	"errors"
	"io"
	"net/http"
	"os"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/h2"
	"github.com/gitswarm/gitswarm/internal/util/http1"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	// maxRefusals is how often a refused request is resent to the same replica before that counts
	// as a failed attempt. Servers routinely end a connection after a number of requests.
	maxRefusals = 2

	continueTimeout = time.Second // how long to wait for 100 Continue, which not all servers send
)

// upstreamStream is one attempt to send a request over HTTP/2. It implements responseSource.
type upstreamStream struct {
	x         *exchange
	conn      *http2Conn
	stream    *h2.Stream
	resp      response
	upload    http2Upload
	stopWatch func()
}

// roundTrip sends the request to r over HTTP/2 and reads the response head.
func (t *transport) roundTrip(x *exchange, r *replica) (*response, error) {
	head := x.http2Head(r)
	for refusals := 0; ; refusals++ {
		conn, stream, err := t.open(x, r, &head)
		if err != nil {
			return nil, err
		}
		us := &upstreamStream{x: x, conn: conn, stream: stream}
		if err = us.roundTrip(&head); err == nil {
			return &us.resp, nil
		}
		err = us.fail(err)
		if !errors.Is(err, h2.ErrUnprocessed) || x.bodyConsumed || x.needNewConn || refusals == maxRefusals || r.removed.Load() {
			return nil, err
		}
	}
}

func (x *exchange) http2Head(r *replica) h2.Head {
	head := h2.Head{Head: x.Head, Scheme: "http", End: !x.streaming && len(x.bufferedBody)+len(x.trailer()) == 0}
	head.Target, head.Host, head.Continue = x.path+x.query, cmp.Or(x.Host, r.address), x.Continue && x.streaming
	if r.protocol(x.route) == swarm.SchemeHTTPS {
		head.Scheme = "https"
	}
	return head
}

// roundTrip sends the body of a request whose head has been sent, and sets us.resp.
func (us *upstreamStream) roundTrip(request *h2.Head) error {
	x := us.x
	us.stopWatch = x.downstream.watchDisconnect(x.streaming, us.clientGone)
	us.stream.SetWriteTimeout(cmp.Or(x.route.Timeout, x.idleTimeout())) // for a small body; see startUpload
	switch {
	case request.Continue:
		us.stream.SetResponseDeadline(time.Now().Add(continueTimeout))
	case x.streaming:
		us.startUpload()
	case request.End:
		us.startResponseTimeout()
	default:
		_ = us.stream.WriteLast(x.bufferedBody, x.trailer()) // reading the response reports a failure
		us.startResponseTimeout()
	}
	head, err := us.readResponse()
	if err != nil {
		return err
	}
	us.upload.committed.Store(true)
	us.resp = response{Head: &head.Head, source: us}
	if !head.End {
		us.resp.body = us.stream
		if us.awaitsContinue() && head.Status < 300 {
			us.startUpload()
		}
	}
	return nil
}

// readResponse forwards 1xx responses and returns the final one.
func (us *upstreamStream) readResponse() (*h2.Head, error) {
	for {
		head, err := us.stream.ReadResponse()
		switch {
		case us.awaitsContinue() && (errors.Is(err, os.ErrDeadlineExceeded) || err == nil && head.Status == http.StatusContinue):
			us.stream.SetResponseDeadline(time.Time{})
			us.startUpload()
		case err != nil || head.Status >= 200:
			return head, err
		case head.Status != http.StatusContinue && us.x.downstream.writeInformational(&head.Head) != nil:
			return nil, errClientGone
		}
	}
}

func (us *upstreamStream) awaitsContinue() bool { return us.x.streaming && !us.upload.started }

func (us *upstreamStream) clientGone() { us.stream.Abort(errClientGone) }

func (us *upstreamStream) startResponseTimeout() {
	if timeout := us.x.route.Timeout; timeout > 0 {
		us.stream.SetResponseDeadline(time.Now().Add(timeout))
	}
}

// fail ends an attempt that got no response, and returns the reason.
func (us *upstreamStream) fail(err error) error {
	x, unprocessed := us.x, errors.Is(err, h2.ErrUnprocessed)
	if us.upload.started {
		x.bodyConsumed = !unprocessed || !us.rewindUpload()
	}
	us.finish(false)
	client, isHTTP2 := x.downstream.(*http2Stream)
	switch {
	case errors.Is(err, errClientGone), errors.Is(err, errBodyIncomplete), errors.Is(err, errBodyTooLarge):
		return err
	case errors.Is(err, h2.ErrProtocol) && !unprocessed: // a retry would get the same response
		return err
	case errors.Is(err, os.ErrDeadlineExceeded):
		return errUpstreamTimeout
	case errors.Is(err, h2.ErrCanceled) && isHTTP2 && x.isGRPC(): // the client's deadline has passed
		client.stream.Abort(err)
		return errClientGone
	}
	return &connLostError{cause: err, unprocessed: unprocessed}
}

func (us *upstreamStream) trailer() http1.Fields { return us.stream.Trailer() }

// hijack is never called, because HTTP/2 has no 101 response.
func (us *upstreamStream) hijack() (io.ReadWriteCloser, []byte) { return nil, nil }

func (us *upstreamStream) finish(bool) {
	us.stream.Close()
	us.stopUpload()
	us.stopWatch()
}
