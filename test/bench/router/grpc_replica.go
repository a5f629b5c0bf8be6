package main

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"

	"golang.org/x/net/http2"
)

// The bodies of every gRPC call.
var grpcRequest, grpcResponse = grpcMessage(100), grpcMessage(small)

// grpcMessage returns an uncompressed, length-prefixed message. Proxies do not decode its content.
func grpcMessage(size int) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{0}, uint32(size)), bytes.Repeat([]byte{'a'}, size)...)
}

// serveGRPC answers unary gRPC calls on an h2c connection.
func serveGRPC(conn *net.TCPConn) {
	defer conn.Close()
	if _, err := io.CopyN(io.Discard, conn, int64(len(http2.ClientPreface))); err != nil {
		return
	}
	c, received := newHTTP2Conn(conn), map[uint32]int{}
	for {
		event, err := c.next()
		if err != nil {
			return
		}
		received[event.stream] += len(event.data)
		if event.end {
			status := "0"
			if received[event.stream] != len(grpcRequest) {
				status = "3" // INVALID_ARGUMENT
			}
			c.writeHeaders(event.stream, false, ":status", "200", "content-type", "application/grpc")
			_ = c.framer.WriteData(event.stream, false, grpcResponse)
			c.writeHeaders(event.stream, true, "grpc-status", status, "grpc-message", "")
		}
		if event.end || event.reset {
			delete(received, event.stream)
		}
	}
}
