package differential

import (
	"crypto/tls"
	"fmt"
	"math"
	"net"
	"slices"
	"strconv"
	"strings"
)

type field struct{ name, value string }

type fields []field

// get returns the values of all fields with the given name, one per line.
func (fs fields) get(name string) string {
	var values []string
	for _, f := range fs {
		if strings.EqualFold(f.name, name) {
			values = append(values, f.value)
		}
	}
	return strings.Join(values, "\n")
}

// framing is the way in which a message marks the end of its body.
type framing string

const (
	noBody     framing = "no body"
	withLength framing = "Content-Length"
	chunked    framing = "chunked" // in HTTP/2, DATA frames without Content-Length
	untilClose framing = "until close"
)

// message is a request or a response, either to be sent or as it was received.
type message struct {
	method, target string // empty in a response
	status         int    // 0 in a request
	http10         bool
	fields         fields
	framing        framing
	body           []byte
	trailers       fields

	// For sending.
	chunkSize int  // the most body bytes in one chunk or DATA frame
	padded    bool // HTTP/2 frames are padded, and header blocks continue in a second frame
	defect    defect

	// For receiving.
	complete bool
}

func (m *message) add(name, value string) {
	m.fields = append(slices.Clip(m.fields), field{name, value})
}

// wireFields returns the fields to send, including those that describe the body in any HTTP version.
func (m message) wireFields() fields {
	if m.framing == withLength {
		m.add("Content-Length", strconv.Itoa(len(m.body)+m.defect.lengthError))
	}
	if f := m.defect.field; f != (field{}) {
		m.add(f.name, strings.ReplaceAll(f.value, "LENGTH", strconv.Itoa(len(m.body))))
	}
	return m.fields
}

func (m message) String() string {
	text := strconv.Itoa(m.status)
	if m.status == 0 {
		text = fmt.Sprintf("%s %.60q", m.method, m.target)
	}
	text += fmt.Sprintf(" %.50q, %s, %d bytes", m.fields[:min(len(m.fields), 12)], m.framing, len(m.body))
	if len(m.trailers) > 0 {
		text += fmt.Sprintf(", trailers %.50q", m.trailers)
	}
	return text
}

// wholeBody makes readBody read to the end of the message.
const wholeBody = math.MaxInt

// wire is either end of a connection that carries one request at a time. Unlike net/http, it sends
// and reports messages without correcting them.
//
// Writes are buffered until flush. They report no errors, because a peer may close the connection
// after an early response; the next read shows what happened.
type wire interface {
	writeHead(m *message)
	writeBody(m *message, part []byte)
	writeEnd(m *message)
	flush()
	readHead() (*message, error)
	readBody(m *message, atLeast int) error
	awaitCancel() error // blocks until the peer abandons the request, and returns the read error
	abort(how action)
}

// send writes a whole message.
func send(w wire, m *message) {
	w.writeHead(m)
	sendRest(w, m, 0)
}

// sendHalf writes the first half of a body and returns its length.
func sendHalf(w wire, m *message) int {
	w.writeBody(m, m.body[:len(m.body)/2])
	w.flush()
	return len(m.body) / 2
}

func sendRest(w wire, m *message, sent int) {
	w.writeBody(m, m.body[sent:])
	w.writeEnd(m)
	w.flush()
}

// output buffers writes without a size limit, so that a message can be cut at any byte.
type output struct {
	conn    net.Conn
	pending []byte
}

func (o *output) Write(p []byte) (int, error) {
	o.pending = append(o.pending, p...)
	return len(p), nil
}

func (o *output) flush() {
	if len(o.pending) > 0 {
		o.conn.Write(o.pending)
		o.pending = o.pending[:0]
	}
}

// abort sends half of the unflushed bytes and ends the connection like a process that crashes.
func (o *output) abort(how action) {
	o.pending = o.pending[:len(o.pending)/2]
	o.flush()
	conn := o.conn
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}
	if how == resetConn {
		conn.(*net.TCPConn).SetLinger(0)
	}
	conn.Close()
}
