package router

import (
	"errors"
	"io"
	"net/netip"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/h2"
	"github.com/gitswarm/gitswarm/internal/util/http1"
	"github.com/gitswarm/gitswarm/swarm"
)

// exchange holds the state of one proxied request and its response.
type exchange struct {
	http1.Head             // request head, without hop-by-hop headers
	downstream downstream  // required
	conn       *clientConn // connection that the request arrived on

	hostName   string     // normalized host, used for matching
	path       string     // path sent to the upstream
	query      string     // includes the leading "?"
	matchPath  string     // decoded path, used for matching
	client     netip.Addr // client IP, resolved through trusted proxies
	peer       string     // remote IP of the connection
	secure     bool       // the client connected over TLS
	serverName string     // TLS server name (SNI); empty without TLS
	start      time.Time

	route        *route
	preview      *swarm.AssignedPreview // that the route belongs to; nil if there is none
	owner        connOwner              // set if the request needs a private upstream connection
	body         io.Reader              // request body; nil if there is none
	bufferedBody []byte                 // the body, if it was read before choosing a replica

	rawRequest   []byte // request as sent to an HTTP/1.1 upstream: the head and bufferedBody
	streaming    bool   // the body is streamed, not buffered
	bodyConsumed bool   // part of a streamed body was sent, so the request cannot be retried
	needNewConn  bool   // a previous attempt lost its connection, so bypass the pool
	connected    bool   // a replica has accepted the connection

	received, sent int64    // body bytes
	status         int      // response status code
	replica        *replica // replica handling the request; nil if there is none
	sample         sample

	streamOpened time.Time // when an open-ended response began; zero for all others

	visitor *previewVisitor // nil unless the host belongs to a preview with a login
}

// downstream is the client side of an exchange, over HTTP/1.1 or HTTP/2.
type downstream interface {
	// writeInformational forwards a 1xx response with a status of 102 or higher.
	writeInformational(h *http1.Head) error

	// writeResponse sends the final response and returns once its body has been written.
	writeResponse(x *exchange, resp *response) error

	// watchDisconnect calls onDisconnect if the client disconnects before stop is called. The first
	// argument is true if another goroutine is reading the request body, in which case that read
	// detects the disconnect too.
	watchDisconnect(reading bool, onDisconnect func()) (stop func())

	// abortRead unblocks a read of the request body in another goroutine.
	abortRead()
}

// response is a response to be sent to the client.
type response struct {
	*http1.Head
	body   io.Reader      // nil if there is no body
	source responseSource // nil if the router generated the response

	isStatus bool // it shows the status of a preview
}

// responseSource is the upstream side of a proxied response.
type responseSource interface {
	// trailer returns the response's trailer fields.
	trailer() http1.Fields

	// finish releases the response's resources. complete reports whether the whole response was
	// sent to the client.
	finish(complete bool)

	// hijack takes over the connection after a 101 response. It also returns any bytes already read
	// from the upstream.
	hijack() (io.ReadWriteCloser, []byte)
}

// mayBlock reports whether the next read of the body could block, in which case pending output must
// be flushed first.
func (resp *response) mayBlock() bool {
	if stream, ok := resp.body.(*h2.Stream); ok {
		n, complete := stream.Buffered()
		return n == 0 && !complete
	}
	body, _ := resp.body.(*http1.Body)
	return resp.source != nil && (body == nil || !body.HasBuffered())
}

// isOpenEnded reports whether the response may last as long as the client listens, like server-sent events. A gRPC
// stream looks like a single call, whose head is sent together with its result.
func (resp *response) isOpenEnded() bool {
	if resp.Length >= 0 {
		return false
	}
	contentType := resp.Fields.Get("Content-Type")
	for _, prefix := range [...]string{"text/event-stream", "application/grpc", "multipart/x-mixed-replace"} {
		if len(contentType) >= len(prefix) && http1.EqualFold(contentType[:len(prefix)], prefix) {
			return true
		}
	}
	return false
}

func (resp *response) finish(complete bool) {
	if resp.source != nil {
		resp.source.finish(complete)
	}
}

func (resp *response) trailer() http1.Fields {
	if resp.source == nil {
		return nil
	}
	return resp.source.trailer()
}

// maxBufferedBody is the largest request body that is read in full before proxying. Buffering keeps
// slow clients from tying up a replica and makes the request retryable.
const maxBufferedBody = 16 << 10

// Request body errors. All except errUpstreamWrite are caused by the client.
var (
	errUpstreamWrite  = errors.New("the replica stopped accepting the request body")
	errBodyTooLarge   = errors.New("request body exceeds the route's limit")
	errBodyIncomplete = errors.New("request body is incomplete")
)

// prepareBody applies the route's body size limit and either buffers the request body or marks it
// for streaming.
func (x *exchange) prepareBody() error {
	x.streaming, x.bufferedBody = false, nil
	if x.body == nil {
		return nil
	}
	if limit := x.route.MaxBody; limit > 0 {
		if x.Length > limit {
			return errBodyTooLarge
		}
		x.body = &maxBytesReader{x.body, limit}
	}
	if x.streaming = x.Length < 0 || x.Length > maxBufferedBody; x.streaming {
		return nil
	}
	x.Continue = false
	x.bufferedBody = make([]byte, x.Length)
	n, err := io.ReadFull(x.body, x.bufferedBody)
	if x.Length == 0 { // an HTTP/2 stream can still bring a trailer
		_, err = io.Copy(io.Discard, x.body)
	}
	x.received += int64(n)
	if err != nil {
		return bodyError(err)
	}
	return nil
}

// maxBytesReader fails with errBodyTooLarge once its limit is exceeded.
type maxBytesReader struct {
	io.Reader
	remaining int64
}

func (b *maxBytesReader) Read(p []byte) (int, error) {
	n, err := b.Reader.Read(p)
	if b.remaining -= int64(n); b.remaining < 0 {
		return 0, errBodyTooLarge
	}
	return n, err
}

func bodyError(err error) error {
	if errors.Is(err, errBodyTooLarge) {
		return err
	}
	return errors.Join(errBodyIncomplete, err)
}

// encodeRequest serializes the request for an HTTP/1.1 upstream into x.rawRequest.
func (x *exchange) encodeRequest() {
	h := x.Head
	h.Target = x.path + x.query
	h.Chunked = x.streaming && h.Length < 0
	connection := ""
	if h.Upgrade != "" {
		connection = "Upgrade"
	}
	x.rawRequest = append(http1.AppendRequest(x.rawRequest[:0], &h, connection), x.bufferedBody...)
}

// streamBody copies the request body to w, using chunked encoding if its length is unknown.
func (x *exchange) streamBody(w io.Writer) error {
	b := bufferPool.Get().(*buffer)
	defer bufferPool.Put(b)
	chunked := x.Length < 0
	for {
		n, err := x.body.Read(b[http1.ChunkPrefixLen : len(b)-http1.ChunkSuffixLen])
		x.received += int64(n)
		if n > 0 {
			data := b[http1.ChunkPrefixLen:][:n]
			if chunked {
				data = http1.FrameChunk(b[:http1.ChunkPrefixLen+n+http1.ChunkSuffixLen])
			}
			if _, err := w.Write(data); err != nil {
				return errors.Join(errUpstreamWrite, err)
			}
		}
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return bodyError(err)
		}
	}
	if !chunked {
		return nil
	}
	if _, err := w.Write(http1.AppendLastChunk(b[:0], x.trailer())); err != nil {
		return errors.Join(errUpstreamWrite, err)
	}
	return nil
}

// trailer returns the request's trailer fields.
func (x *exchange) trailer() http1.Fields {
	if s, ok := x.downstream.(*http2Stream); ok {
		return s.stream.Trailer()
	}
	return x.conn.body.Trailer
}

// responseDeadline returns the deadline for the response head of a request sent at now, in Unix
// nanoseconds.
func (x *exchange) responseDeadline(now time.Time) int64 {
	if x.route.Timeout <= 0 {
		return noDeadline
	}
	return now.Add(x.route.Timeout).UnixNano()
}
