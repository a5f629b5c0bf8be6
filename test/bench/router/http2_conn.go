package main

import (
	"bufio"
	"bytes"
	"fmt"
	"math"
	"net"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// Receive windows of about the size that browsers use.
const streamWindow, connWindow = 6 << 20, 15 << 20

// http2Conn is one end of a minimal HTTP/2 connection, for use by a single goroutine. With
// net/http, the clients and the upstream would use as much CPU as the proxy.
//
// Writes are buffered until the next read from the socket, which also reports their errors. The
// peer's flow control windows are not tracked, because only small messages are sent. If a window
// were exceeded, the peer would end the connection and the benchmark would fail.
type http2Conn struct {
	conn     net.Conn
	out      *bufio.Writer
	framer   *http2.Framer
	encoder  *hpack.Encoder
	decoder  *hpack.Decoder
	block    bytes.Buffer // output of encoder
	consumed uint32       // DATA bytes received since the last WINDOW_UPDATE

	status, grpcStatus string // from the last HEADERS frame
}

// newHTTP2Conn starts HTTP/2 on conn. The caller sends or reads the client preface.
func newHTTP2Conn(conn net.Conn) *http2Conn {
	c := &http2Conn{conn: conn, out: bufio.NewWriterSize(conn, 64<<10)}
	c.framer = http2.NewFramer(c.out, bufio.NewReaderSize(c, 64<<10))
	c.framer.SetReuseFrames()
	c.encoder = hpack.NewEncoder(&c.block)
	c.decoder = hpack.NewDecoder(4096, func(f hpack.HeaderField) {
		switch f.Name {
		case ":status":
			c.status = f.Value
		case "grpc-status":
			c.grpcStatus = f.Value
		}
	})
	_ = c.framer.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: streamWindow})
	_ = c.framer.WriteWindowUpdate(0, connWindow-math.MaxUint16)
	return c
}

// Read sends the buffered frames, then reads from the socket.
func (c *http2Conn) Read(p []byte) (int, error) {
	if err := c.out.Flush(); err != nil {
		return 0, err
	}
	return c.conn.Read(p)
}

// writeHeaders writes a HEADERS frame. Names and values alternate in fields.
func (c *http2Conn) writeHeaders(stream uint32, end bool, fields ...string) {
	c.block.Reset()
	for i := 0; i < len(fields); i += 2 {
		_ = c.encoder.WriteField(hpack.HeaderField{Name: fields[i], Value: fields[i+1]})
	}
	_ = c.framer.WriteHeaders(http2.HeadersFrameParam{
		StreamID: stream, BlockFragment: c.block.Bytes(), EndHeaders: true, EndStream: end,
	})
}

// streamEvent is the content of a HEADERS, DATA or RST_STREAM frame.
type streamEvent struct {
	stream             uint32
	end, reset         bool
	status, grpcStatus string
	data               []byte // valid until the next event
}

// next returns the next event on any stream, and handles the connection's own frames.
func (c *http2Conn) next() (streamEvent, error) {
	for {
		frame, err := c.framer.ReadFrame()
		if err != nil {
			return streamEvent{}, err
		}
		switch f := frame.(type) {
		case *http2.HeadersFrame:
			c.status, c.grpcStatus = "", ""
			if _, err = c.decoder.Write(f.HeaderBlockFragment()); err == nil {
				err = c.decoder.Close()
			}
			return streamEvent{stream: f.StreamID, end: f.StreamEnded(), status: c.status, grpcStatus: c.grpcStatus}, err
		case *http2.DataFrame:
			if c.consumed += f.Length; c.consumed >= connWindow/2 {
				_ = c.framer.WriteWindowUpdate(0, c.consumed)
				c.consumed = 0
			}
			return streamEvent{stream: f.StreamID, end: f.StreamEnded(), data: f.Data()}, nil
		case *http2.RSTStreamFrame:
			return streamEvent{stream: f.StreamID, reset: true}, nil
		case *http2.SettingsFrame:
			if size, ok := f.Value(http2.SettingHeaderTableSize); ok {
				c.encoder.SetMaxDynamicTableSize(size)
			}
			if !f.IsAck() {
				_ = c.framer.WriteSettingsAck()
			}
		case *http2.PingFrame:
			if !f.IsAck() {
				_ = c.framer.WritePing(true, f.Data)
			}
		case *http2.GoAwayFrame:
			return streamEvent{}, fmt.Errorf("received GOAWAY with %s", f.ErrCode)
		}
	}
}
