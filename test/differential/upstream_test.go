package differential

import (
	"bufio"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"strings"
)

// serve plays the upstream's part on one connection.
func (t *trial) serve(conn net.Conn, cert tls.Certificate) {
	conn.SetDeadline(t.deadline)
	if t.upstream.tls {
		conn = tls.Server(conn, t.upstreamTLS(cert))
	}
	defer conn.Close()
	in := bufio.NewReader(conn)
	var w wire = &http1Wire{output: output{conn: conn}, in: in}
	if start, _ := in.Peek(4); string(start) == "PRI " { // HTTP/2 upstreams also accept HTTP/1.1, for upgrades
		w = newHTTP2Wire(conn, in, "")
	}
	authenticated := false
	for first, open := true, true; open; first = false {
		req, err := w.readHead()
		if first && (err != nil || req.fields.get(trialField) != t.id) {
			return // dialed for an earlier trial, whose client did not wait
		}
		if t.check("closing upstream connections", err) != nil {
			return
		}
		if oneOf(req.target, warmUpPath, followUpPath) {
			open = t.serveProbe(w, req, authenticated)
		} else {
			open, authenticated = t.serveRequest(w, req), t.connAuth
		}
	}
	// Closing with unread input would reset the connection and could destroy the response.
	conn.(interface{ CloseWrite() error }).CloseWrite()
	_, err := io.Copy(io.Discard, in)
	t.check("closing upstream connections", err)
}

func (t *trial) upstreamTLS(cert tls.Certificate) *tls.Config {
	config := &tls.Config{NextProtos: []string{"http/1.1"}, CurvePreferences: cheapCurves, SessionTicketsDisabled: true}
	if t.upstream.version == h2 {
		config.NextProtos = []string{"h2", "http/1.1"}
	}
	config.GetCertificate = func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		if t.needsSNI && hello.ServerName != t.host {
			return nil, errors.New("unknown server name")
		}
		return &cert, nil
	}
	return config
}

// serveProbe responds to a warm-up or follow-up request and reports whether the connection stays open.
func (t *trial) serveProbe(w wire, req *message, authenticated bool) bool {
	defer t.idle.signal()
	t.mu.Lock()
	t.sharedAuth = t.sharedAuth || authenticated
	t.mu.Unlock()
	send(w, &message{status: 200, framing: withLength, body: []byte(req.target), chunkSize: maxFrameSize})
	if f := t.upstreamFault; f.stage == whileIdle && req.target == warmUpPath {
		t.await(t.warm)
		w.abort(f.action)
		return !f.endsConn()
	}
	return true
}

// attempt is one arrival of the exchange's request at the upstream.
type attempt struct {
	*trial
	wire  wire
	fault fault
}

// serveRequest handles the exchange's request and reports whether the connection stays open.
func (t *trial) serveRequest(w wire, req *message) bool {
	defer t.handled.signal()
	a := attempt{trial: t, wire: w}
	t.mu.Lock()
	if t.attempts++; t.attempts == 1 || t.upstreamFault.repeats {
		a.fault = t.upstreamFault
	}
	if !a.fault.refuses() {
		t.deliveries = append(t.deliveries, req)
	}
	t.mu.Unlock()
	t.gotHead.signal()

	err := a.readRequest(req)
	if err == nil {
		err = a.respond(req)
	} else if err != errInterrupted {
		t.mu.Lock()
		t.abandoned++
		t.mu.Unlock()
	}
	t.check("serving the request", err)
	if _, ok := w.(*http2Wire); ok {
		return err != errInterrupted || !a.fault.endsConn()
	}
	return err == nil && t.tunnel == nil && !closes(&t.response)
}

// closes reports whether an HTTP/1 connection ends after the response.
func closes(m *message) bool {
	connection := strings.ToLower(m.fields.get("Connection"))
	return m.framing == untilClose || m.defect.closes || connection == "close" || m.http10 && connection != "keep-alive"
}

// failsAt injects the fault if it belongs to stage s, and reports whether that ends the attempt.
func (a attempt) failsAt(s stage) bool {
	if a.fault.stage != s {
		return false
	}
	if s != inResponseHead {
		a.wire.flush()
	}
	a.wire.abort(a.fault.action)
	return a.fault.action != goAwayFinish
}

// readRequest reads as much of the body as the upstream wants before it responds.
func (a attempt) readRequest(req *message) error {
	if a.failsAt(afterRequestHead) {
		return errInterrupted
	}
	if a.early {
		return nil
	}
	if strings.EqualFold(req.fields.get("Expect"), "100-continue") && a.upstream.version != h10 {
		send(a.wire, &message{status: 100, framing: noBody})
	}
	if err := a.wire.readBody(req, len(a.request.body)/2); err != nil || a.duplex {
		return err
	}
	if a.failsAt(inRequestBody) {
		return errInterrupted
	}
	if err := a.wire.readBody(req, wholeBody); err != nil {
		return err
	}
	if a.gotRequest.signal(); a.failsAt(afterRequest) {
		return errInterrupted
	}
	return nil
}

func (a attempt) respond(req *message) error {
	if a.clientFault.stage == afterRequest {
		return a.wire.awaitCancel()
	}
	for _, m := range a.interim {
		send(a.wire, &m)
	}
	resp := a.response
	if a.tunnel != nil && req.fields.get("Upgrade") == "" {
		resp = message{status: 426, framing: withLength}
	}
	resp.add(trialField, a.id)
	a.wire.flush()
	a.wire.writeHead(&resp)
	if w, ok := a.wire.(*http1Wire); ok && resp.status == 101 {
		return a.serveTunnel(w)
	}
	if a.failsAt(inResponseHead) || a.failsAt(afterResponseHead) {
		return errInterrupted
	}
	if err := a.writeBody(req, &resp); err != nil {
		return err
	}
	if w, ok := a.wire.(*http2Wire); ok && !req.complete {
		w.abort(stopStream) // RFC 9113, section 8.1
		return nil
	}
	return a.wire.readBody(req, wholeBody)
}

func (a attempt) writeBody(req, resp *message) error {
	sent := 0
	if a.lockstep || a.fault.stage == inResponseBody {
		sent = sendHalf(a.wire, resp)
	}
	if a.clientFault.stage == inResponseBody {
		return a.wire.awaitCancel()
	}
	if a.duplex {
		if err := a.wire.readBody(req, wholeBody); err != nil {
			return err
		}
	} else if a.lockstep {
		a.await(a.gotHalf)
	}
	if a.failsAt(inResponseBody) {
		return errInterrupted
	}
	if a.wire.writeBody(resp, resp.body[sent:]); a.failsAt(beforeResponseEnd) {
		return errInterrupted
	}
	a.wire.writeEnd(resp)
	if a.wire.flush(); a.failsAt(afterResponse) {
		return errInterrupted
	}
	return nil
}

// serveTunnel sends a greeting in the same write as the 101 response, then echoes the client's reply.
func (a attempt) serveTunnel(w *http1Wire) error {
	w.Write(a.tunnel)
	w.flush()
	_, err := io.CopyN(w, w.in, int64(len(a.tunnel)))
	w.flush()
	return err
}
