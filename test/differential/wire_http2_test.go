package differential

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// Defaults from RFC 9113, section 6.5.2.
const (
	defaultWindow = 65535
	maxFrameSize  = 16384
)

const padLength = 7

var errStreamReset = errors.New("stream reset")

// http2Wire implements wire for HTTP/2. It needs no goroutine: frames that arrive while it waits for
// flow control are queued.
type http2Wire struct {
	output
	framer  *http2.Framer
	encoder *hpack.Encoder
	decoder *hpack.Decoder
	block   bytes.Buffer // the encoder's output
	scheme  string       // empty for a server

	stream   uint32 // the current stream
	stopped  bool   // the peer has reset the current stream
	goneAway bool   // GOAWAY has promised that no later stream is processed
	events   []streamEvent
	partial  streamEvent // a header block that awaits CONTINUATION frames
	err      error       // ends the connection

	initialWindow int
	credit        map[uint32]int // window updates minus bytes sent, by stream; 0 is the connection
	received      int            // bytes since the last window update
}

// streamEvent is a header block, a DATA frame or a reset.
type streamEvent struct {
	stream uint32
	fields fields
	data   []byte
	end    bool
	err    error
}

func newHTTP2Wire(conn net.Conn, in *bufio.Reader, scheme string) *http2Wire {
	w := &http2Wire{output: output{conn: conn}, scheme: scheme, initialWindow: defaultWindow, credit: map[uint32]int{}}
	w.framer = http2.NewFramer(&w.output, in)
	w.framer.SetMaxReadFrameSize(maxFrameSize)
	w.encoder = hpack.NewEncoder(&w.block)
	w.encoder.SetMaxDynamicTableSize(0) // nginx supports no dynamic table for upstreams
	w.decoder = hpack.NewDecoder(4096, func(f hpack.HeaderField) {
		w.partial.fields = append(w.partial.fields, field{f.Name, f.Value})
	})
	if scheme == "" {
		in.Discard(len(http2.ClientPreface))
	} else {
		io.WriteString(w, http2.ClientPreface)
	}
	w.framer.WriteSettings()
	return w
}

func (w *http2Wire) writeHead(m *message) {
	head := fields{{":status", strconv.Itoa(m.status)}}
	if m.status == 0 {
		w.stream, w.stopped = (w.stream+1)|1, false
		head = fields{{":method", m.method}, {":scheme", w.scheme}, {":authority", m.fields.get("Host")}, {":path", m.target}}
	}
	head = append(head, m.wireFields()...)
	head = slices.DeleteFunc(head, func(f field) bool { return f.name == "Host" })
	w.writeFields(m, head, m.framing == noBody && m.status/100 != 1)
}

func (w *http2Wire) writeFields(m *message, fs fields, end bool) {
	for _, f := range fs {
		w.encoder.WriteField(hpack.HeaderField{Name: strings.ToLower(f.name), Value: f.value})
	}
	first, size := http2.HeadersFrameParam{StreamID: w.stream, EndStream: end}, maxFrameSize
	if m.padded {
		first.PadLength, size = padLength, 5
	}
	first.BlockFragment = w.block.Next(size)
	first.EndHeaders = w.block.Len() == 0
	w.framer.WriteHeaders(first)
	for w.block.Len() > 0 {
		next := w.block.Next(maxFrameSize)
		w.framer.WriteContinuation(w.stream, w.block.Len() == 0, next)
	}
}

func (w *http2Wire) writeBody(m *message, part []byte) {
	for len(part) > 0 && w.err == nil && !w.stopped {
		room := min(maxFrameSize, defaultWindow+w.credit[0], w.initialWindow+w.credit[w.stream])
		n := min(len(part), m.chunkSize, room)
		if n <= 0 {
			w.readFrame()
			continue
		}
		size, padding := n, []byte(nil)
		if m.padded && n+1+padLength <= room {
			size, padding = n+1+padLength, make([]byte, padLength)
		}
		w.framer.WriteDataPadded(w.stream, n == len(part) && endsWithData(m, part), part[:n], padding)
		w.credit[0] -= size
		w.credit[w.stream] -= size
		part = part[n:]
	}
}

// endsWithData reports whether END_STREAM accompanies the last byte of part, as is usual when the
// length is known. Other messages end with trailers or an empty DATA frame.
func endsWithData(m *message, part []byte) bool {
	return m.framing == withLength && m.trailers == nil && len(part) > 0 && &part[len(part)-1] == &m.body[len(m.body)-1]
}

func (w *http2Wire) writeEnd(m *message) {
	switch {
	case m.framing == noBody || w.stopped || endsWithData(m, m.body):
	case m.trailers != nil:
		w.writeFields(m, m.trailers, true)
	default:
		w.framer.WriteData(w.stream, true, nil)
	}
}

// readFrame flushes the output and handles one frame.
func (w *http2Wire) readFrame() {
	w.flush()
	var frame http2.Frame
	if frame, w.err = w.framer.ReadFrame(); w.err != nil {
		return
	}
	switch f := frame.(type) {
	case *http2.HeadersFrame:
		w.partial = streamEvent{stream: f.StreamID, end: f.StreamEnded()}
		w.decode(f.HeaderBlockFragment(), f.HeadersEnded())
	case *http2.ContinuationFrame:
		w.decode(f.HeaderBlockFragment(), f.HeadersEnded())
	case *http2.DataFrame:
		w.events = append(w.events, streamEvent{stream: f.StreamID, data: bytes.Clone(f.Data()), end: f.StreamEnded()})
		if w.received += int(f.Length); w.received > defaultWindow/2 && !f.StreamEnded() {
			w.framer.WriteWindowUpdate(f.StreamID, uint32(w.received))
		}
		if w.received > defaultWindow/2 {
			w.framer.WriteWindowUpdate(0, uint32(w.received))
			w.received = 0
		}
	case *http2.RSTStreamFrame:
		w.stopped = w.stopped || f.StreamID == w.stream
		w.events = append(w.events, streamEvent{stream: f.StreamID, err: fmt.Errorf("%w: %v", errStreamReset, f.ErrCode)})
	default:
		w.handleControlFrame(frame)
	}
}

func (w *http2Wire) handleControlFrame(frame http2.Frame) {
	switch f := frame.(type) {
	case *http2.SettingsFrame:
		if size, ok := f.Value(http2.SettingInitialWindowSize); ok {
			w.initialWindow = int(size)
		}
		if !f.IsAck() {
			w.framer.WriteSettingsAck()
		}
	case *http2.PingFrame:
		w.framer.WritePing(true, f.Data)
	case *http2.WindowUpdateFrame:
		w.credit[f.StreamID] += int(f.Increment)
	case *http2.GoAwayFrame:
		if f.ErrCode != http2.ErrCodeNo || w.scheme != "" && f.LastStreamID < w.stream {
			w.err = fmt.Errorf("GOAWAY: %v", f.ErrCode)
		}
	}
}

func (w *http2Wire) decode(fragment []byte, last bool) {
	if _, err := w.decoder.Write(fragment); err != nil || last && w.decoder.Close() != nil {
		w.err = fmt.Errorf("%w: header block", errMalformed)
	} else if last {
		w.events = append(w.events, w.partial)
	}
}

// next returns the next event of the given stream or a later one.
func (w *http2Wire) next(stream uint32) streamEvent {
	for {
		for len(w.events) > 0 {
			event := w.events[0]
			if w.events = w.events[1:]; event.stream >= stream {
				return event
			}
		}
		if w.err != nil {
			return streamEvent{err: w.err}
		}
		w.readFrame()
	}
}

func (w *http2Wire) readHead() (*message, error) {
	for w.goneAway && w.err == nil {
		w.readFrame()
	}
	if w.goneAway {
		return nil, w.err
	}
	stream := w.stream
	if w.scheme == "" {
		stream++
	}
	event := w.next(stream)
	if event.err != nil {
		return nil, event.err
	}
	if w.scheme == "" {
		w.stream, w.stopped = event.stream, false
	}
	m := &message{method: event.fields.get(":method"), target: event.fields.get(":path"), framing: chunked}
	m.status, _ = strconv.Atoi(event.fields.get(":status"))
	for _, f := range event.fields {
		if f.name == ":authority" {
			f.name = "host"
		}
		if !strings.HasPrefix(f.name, ":") {
			m.fields = append(m.fields, f)
		}
	}
	if event.end {
		m.framing, m.complete = noBody, true
	}
	return m, nil
}

func (w *http2Wire) readBody(m *message, atLeast int) error {
	for !m.complete && len(m.body) < atLeast {
		event := w.next(w.stream)
		if event.stream > w.stream { // the next request can overtake the reset of this one
			w.events = slices.Insert(w.events, 0, event)
			return errStreamReset
		}
		if event.err != nil {
			return event.err
		}
		m.body, m.trailers, m.complete = append(m.body, event.data...), event.fields, event.end
	}
	return nil
}

func (w *http2Wire) awaitCancel() error {
	for w.err == nil && !w.stopped {
		w.readFrame()
	}
	return cmp.Or(w.err, errStreamReset)
}

func (w *http2Wire) abort(how action) {
	w.goneAway = w.goneAway || oneOf(how, goAwayRefuse, goAwayFinish)
	switch how {
	case resetStream:
		w.framer.WriteRSTStream(w.stream, http2.ErrCodeInternal)
	case protocolError:
		w.framer.WriteRSTStream(w.stream, http2.ErrCodeProtocol)
	case stopStream:
		w.framer.WriteRSTStream(w.stream, http2.ErrCodeNo)
	case refuseStream:
		w.framer.WriteRSTStream(w.stream, http2.ErrCodeRefusedStream)
	case goAwayRefuse:
		w.framer.WriteGoAway(max(w.stream, 2)-2, http2.ErrCodeNo, nil)
	case goAwayFinish:
		w.framer.WriteGoAway(w.stream, http2.ErrCodeNo, nil)
	case goAwayClose:
		w.framer.WriteGoAway(w.stream, http2.ErrCodeInternal, nil)
		w.flush()
		fallthrough
	default:
		w.output.abort(how)
	}
	w.flush()
}
