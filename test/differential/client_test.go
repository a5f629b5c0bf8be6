package differential

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
)

const (
	// trialField ties a message to its trial. A response without it comes from the proxy itself.
	trialField = "X-Trial"

	warmUpPath   = "/warm-up"
	followUpPath = "/follow-up"
)

var errInterrupted = errors.New("interrupted by the script")

// cheapCurves avoids the post-quantum key exchange, which would dominate the test's CPU time.
var cheapCurves = []tls.CurveID{tls.X25519}

func (t *trial) dial() (wire, error) {
	conn, err := (&net.Dialer{Deadline: t.deadline, KeepAlive: -1}).Dial("tcp", t.address)
	if err != nil {
		return nil, err
	}
	conn.SetDeadline(t.deadline)
	if t.client.tls {
		config := &tls.Config{ServerName: t.host, InsecureSkipVerify: true, CurvePreferences: cheapCurves}
		if t.client.version == h2 {
			config.NextProtos = []string{"h2"}
		}
		conn = tls.Client(conn, config)
	}
	if t.client.version == h2 {
		return newHTTP2Wire(conn, bufio.NewReader(conn), t.client.scheme()), nil
	}
	return &http1Wire{output: output{conn: conn}, in: bufio.NewReader(conn)}, nil
}

// runClient plays the client's part.
func (t *trial) runClient() {
	var w wire
	if w, t.probeErr = t.dial(); t.probeErr != nil {
		return
	}
	defer w.abort(resetConn) // leaves no socket in TIME_WAIT
	if t.reused {
		t.probeErr = t.probe(w, warmUpPath)
		if t.warm.signal(); t.probeErr != nil {
			return
		}
		t.await(t.idle)
	}
	t.clientErr = t.check("reading the response", t.roundTrip(w))
	t.gotHalf.signal()
	if t.followUp {
		t.probeErr = t.sendFollowUp(w)
	}
}

var errWrongResponse = errors.New("wrong response")

// probe sends a plain GET, to which the upstream responds with the path.
func (t *trial) probe(w wire, path string) error {
	t.sendProbe(w, path)
	return t.readProbe(w, path)
}

func (t *trial) sendProbe(w wire, path string) {
	req := t.addressed(message{method: "GET", target: path, framing: noBody, http10: t.request.http10})
	if req.http10 {
		req.add("Connection", "keep-alive")
	}
	send(w, req)
}

func (t *trial) readProbe(w wire, path string) error {
	resp, err := w.readHead()
	if err == nil {
		err = w.readBody(resp, wholeBody)
	}
	if err == nil && string(resp.body) != path {
		return fmt.Errorf("%w to %s: %d %.100q", errWrongResponse, path, resp.status, resp.body)
	}
	return t.check("reading "+path, err)
}

// sendFollowUp uses w if it is still open, and a new connection otherwise.
func (t *trial) sendFollowUp(w wire) error {
	if t.pipelined {
		return t.readProbe(w, followUpPath)
	}
	withheldBody := t.waitsFor100 && t.receivedInterim == nil
	if t.clientErr == nil && t.tunnel == nil && !t.connAuth && !withheldBody && !closes(t.received) {
		if err := t.probe(w, followUpPath); err == nil || errors.Is(err, errWrongResponse) {
			return err
		}
	}
	w, err := t.dial()
	if err != nil {
		return err
	}
	defer w.abort(resetConn)
	return t.probe(w, followUpPath)
}

func (t *trial) addressed(m message) *message {
	m.fields = append(fields{{"Host", t.host}, {trialField, t.id}}, m.fields...)
	m.target = strings.Replace(m.target, "HOST", t.host, 1)
	return &m
}

func (t *trial) roundTrip(w wire) error {
	req := t.addressed(t.request)
	w.writeHead(req)
	if t.clientFault != (fault{}) {
		return t.interrupt(w, req)
	}
	if t.waitsFor100 {
		w.flush()
		if err := t.readResponseHead(w); err != nil {
			return err
		}
	}
	switch {
	case t.duplex:
		sendHalf(w, req)
	case t.pipelined:
		w.writeBody(req, req.body)
		w.writeEnd(req)
		t.sendProbe(w, followUpPath)
	case t.received == nil:
		sendRest(w, req, 0)
	}
	if err := t.readHalf(w); err != nil {
		return err
	}
	if t.gotHalf.signal(); t.duplex {
		sendRest(w, req, len(req.body)/2)
	}
	if t.received.status == 101 {
		return t.useTunnel(w.(*http1Wire))
	}
	return w.readBody(t.received, wholeBody)
}

// readResponseHead reads one response head, interim or final.
func (t *trial) readResponseHead(w wire) error {
	m, err := w.readHead()
	if err == nil && m.status/100 == 1 && m.status != 101 {
		t.receivedInterim = append(t.receivedInterim, *m)
	} else {
		t.received = m
	}
	return err
}

// readHalf reads up to the middle of the response body.
func (t *trial) readHalf(w wire) error {
	for t.received == nil {
		if err := t.readResponseHead(w); err != nil {
			return err
		}
	}
	return w.readBody(t.received, len(t.response.body)/2)
}

// interrupt proceeds to the stage of the client's fault and abandons the request. If the request
// has reached the upstream, the proxy must then cancel it there.
func (t *trial) interrupt(w wire, req *message) error {
	switch t.clientFault.stage {
	case afterRequestHead:
		w.flush()
	case inRequestBody:
		sendHalf(w, req)
	case beforeRequestEnd:
		w.writeBody(req, req.body)
		w.flush()
	case afterRequest, inResponseBody:
		sendRest(w, req, 0)
		t.await(t.gotRequest)
		defer t.await(t.handled)
	}
	if t.streamsUpload {
		t.await(t.gotHead)
		defer t.await(t.handled)
	}
	if t.lockstep {
		t.check("reading the response", t.readHalf(w))
	}
	w.abort(t.clientFault.action)
	return errInterrupted
}

// useTunnel echoes the upstream's greeting, and expects it back before the connection closes.
func (t *trial) useTunnel(w *http1Wire) error {
	if _, err := io.CopyN(w, w.in, int64(len(t.tunnel))); err != nil {
		return err
	}
	w.flush()
	echo, err := io.ReadAll(w.in)
	t.tunnelWorked = bytes.Equal(echo, t.tunnel)
	return err
}
