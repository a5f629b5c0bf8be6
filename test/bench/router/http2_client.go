package main

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"time"

	"golang.org/x/net/http2"
)

// responseTimeout bounds the wait for any response on an HTTP/2 connection.
const responseTimeout = 30 * time.Second

var largeBody = bytes.Repeat([]byte{'a'}, large)

// http2Client multiplexes GET requests or unary gRPC calls on one TLS connection.
type http2Client struct {
	kind
	address string
	streams int // number of concurrent requests

	conn       *http2Conn
	nextStream uint32
	pending    map[uint32]*pendingResponse
}

// pendingResponse is a response that has not ended yet.
type pendingResponse struct {
	sent   time.Time
	status string
	rest   []byte // the part of the body that is still expected
}

func (c *http2Client) open() error {
	config := &tls.Config{ServerName: host, NextProtos: []string{"h2"}, InsecureSkipVerify: true}
	if c.protocol == protocolGRPC {
		config.ServerName = grpcHost
	}
	conn, err := tls.DialWithDialer(&dialer, "tcp", c.address, config)
	if err != nil {
		return err
	}
	c.conn, c.nextStream, c.pending = newHTTP2Conn(conn), 1, map[uint32]*pendingResponse{}
	if conn.ConnectionState().NegotiatedProtocol != "h2" {
		return errors.New("the server did not negotiate HTTP/2")
	}
	_, err = io.WriteString(conn, http2.ClientPreface)
	return err
}

func (c *http2Client) close() {
	if c.conn != nil {
		_ = c.conn.conn.Close()
	}
}

func (c *http2Client) run(record func(time.Duration) bool) error {
	if c.conn == nil {
		if err := c.open(); err != nil {
			return err
		}
	}
	for range c.streams {
		c.send()
	}
	for len(c.pending) > 0 {
		event, err := c.conn.next()
		if err != nil {
			return err
		}
		response := c.pending[event.stream]
		if response == nil {
			continue
		}
		if err := response.verify(event, c.protocol); err != nil {
			return fmt.Errorf("stream %d: %w", event.stream, err)
		}
		if event.end {
			delete(c.pending, event.stream)
			if record(time.Since(response.sent)) {
				c.send()
			}
		}
	}
	return nil
}

// send starts a request on a new stream.
func (c *http2Client) send() {
	stream, now := c.nextStream, time.Now()
	c.nextStream += 2
	_ = c.conn.conn.SetReadDeadline(now.Add(responseTimeout))
	if c.protocol == protocolGRPC {
		c.pending[stream] = &pendingResponse{sent: now, rest: grpcResponse}
		c.conn.writeHeaders(stream, false,
			":method", "POST", ":scheme", "https", ":authority", grpcHost, ":path", "/shop.Catalog/GetProduct",
			"content-type", "application/grpc", "user-agent", "grpc-go/1.85.0", "te", "trailers")
		_ = c.conn.framer.WriteData(stream, true, grpcRequest)
		return
	}
	c.pending[stream] = &pendingResponse{sent: now, rest: largeBody[:c.size]}
	c.conn.writeHeaders(stream, true,
		":method", "GET", ":scheme", "https", ":authority", host, ":path", c.path(),
		"user-agent", userAgent, "accept", "text/html,application/xhtml+xml", "accept-language", "en",
		"accept-encoding", "gzip", "cookie", "session=0123456789abcdef")
}

// verify checks that the event continues the response that the upstream sent.
func (r *pendingResponse) verify(event streamEvent, p protocol) error {
	var matches bool
	r.status = cmp.Or(r.status, event.status)
	r.rest, matches = bytes.CutPrefix(r.rest, event.data)
	switch {
	case event.reset:
		return errors.New("the stream was reset")
	case r.status != "200":
		return fmt.Errorf("unexpected status %q", r.status)
	case !matches:
		return fmt.Errorf("unexpected data %.40q", event.data)
	case event.end && p == protocolGRPC && event.grpcStatus != "0":
		return fmt.Errorf("unexpected grpc-status %q", event.grpcStatus)
	case event.end && len(r.rest) > 0:
		return fmt.Errorf("%d bytes of the body are missing", len(r.rest))
	}
	return nil
}
