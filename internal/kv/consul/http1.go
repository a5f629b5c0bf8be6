package consul

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/gitswarm/gitswarm/internal/kv"
	"github.com/gitswarm/gitswarm/internal/kv/relay"
	"github.com/gitswarm/gitswarm/internal/util/http1"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	// disconnectDelay is how long a request runs before its connection is watched for a disconnect.
	// Most requests end sooner, and need no second goroutine.
	disconnectDelay = 50 * time.Millisecond

	// lingerTime lets a client finish sending a rejected request. Otherwise it would see a connection
	// reset instead of the response.
	lingerTime = 500 * time.Millisecond
)

var continueResponse = []byte("HTTP/1.1 100 Continue\r\n\r\n")

// httpConn serves the HTTP/1.1 requests on a relay's connection, one at a time.
type httpConn struct {
	*relayConn
	in      http1.Reader
	request http1.Head
	body    http1.Body
	x       exchange
	out     []byte // buffer for the head of a response
}

// serve returns when the connection has ended.
func (c *relayConn) serve(ctx context.Context, backend kv.Backend) {
	c.sendHeartbeat()
	var err error
	if c.preamble, err = relay.ReadPreamble(c.reader); err != nil {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	watched := make(chan struct{}, 1)
	watchDisconnect := func() {
		if _, err := c.reader.Peek(1); err != nil {
			cancel()
		}
		watched <- struct{}{}
	}

	h := &httpConn{relayConn: c, in: http1.Reader{From: c.reader}}
	blank := exchange{ctx: ctx, backend: guarded{backend, c}, task: swarm.TaskID(c.preamble.Task)}
	for h.x = blank; h.readRequest(); {
		var watch *time.Timer
		if len(h.in.Buffered()) == 0 { // otherwise the next request must not wait for more data
			watch = time.AfterFunc(disconnectDelay, watchDisconnect)
		}
		h.x.serve()
		if !h.respond() {
			return
		}
		blank.head.Fields = h.x.head.Fields[:0]
		h.x = blank
		if watch != nil && !watch.Stop() {
			<-watched
		}
	}
}

// readRequest reads the next request with its body. It reports false if the connection must end.
func (h *httpConn) readRequest() bool {
	if len(h.in.Buffered()) == 0 { // waits without the parser's large buffer
		if _, err := h.reader.Peek(1); err != nil {
			return false
		}
	}
	defer h.in.Release()
	x, request := &h.x, &h.request
	if err := h.in.ReadRequest(request); err != nil {
		if invalid, ok := errors.AsType[*http1.RequestError](err); ok {
			*request, h.body = http1.Head{}, http1.Body{} // respond closes the connection
			x.text(invalid.Status, invalid.Reason)
			h.respond()
		}
		return false
	}
	x.method, x.target, x.namespace = request.Method, request.Target, request.Fields.Get(namespaceHeader)

	h.body = h.in.RequestBody(request)
	if request.Continue && !h.body.Done() {
		h.sendFrame(relay.Interim, continueResponse, nil)
	}
	x.content = bytes.Clone(h.body.TakeBuffered(maxJSONSize))
	if !h.body.Done() {
		x.content, x.contentErr = io.ReadAll(io.LimitReader(io.MultiReader(bytes.NewReader(x.content), &h.body), maxJSONSize+1))
	}
	return true
}

// respond sends the response, and reports whether another request can follow.
func (h *httpConn) respond() bool {
	head, body := &h.x.head, h.x.response
	head.Reason, head.Length = http.StatusText(head.Status), int64(len(body))
	head.Fields.Add("Date", time.Now().UTC().Format(http.TimeFormat)) // RFC 9110 section 6.6.1
	if !http1.HasBody(head.Status, h.request.Method) {
		body = nil
	}
	if !h.body.Done() {
		time.Sleep(lingerTime)
	}
	if h.request.Close || !h.body.Done() {
		h.sendFrame(relay.Last, http1.AppendResponse(nil, head, "close"), body)
		return false
	}
	connection := ""
	if h.request.HTTP10 {
		connection = "keep-alive"
	}
	h.out = http1.AppendResponse(h.out[:0], head, connection)
	h.finishResponse(h.out, body)
	return true
}
