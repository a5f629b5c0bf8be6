package router

import (
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/netip"
	"runtime"
	"strings"
	"time"
)

// handshake reads the optional PROXY protocol header and performs the TLS handshake. It reports
// whether the caller should go on to serve HTTP/1.1.
func (c *clientConn) handshake() bool {
	var err error
	if c.raw, err = c.tcp.SyscallConn(); err != nil {
		return false
	}
	var buffered []byte
	snap := c.frontend.server.current.Load()
	c.containerSubnet = snap.containerSubnet(c.address.Addr())
	if snap.trustedProxies.admits(c, c.address.Addr()) {
		c.setReadDeadline(time.Now().Add(headerTimeout))
		if buffered, err = c.readProxyHeader(); err != nil {
			return false
		}
	}
	c.peer = c.address.Addr().String()
	if !c.secure {
		c.in.Unread(buffered)
		return true
	}

	growStack()
	_ = c.tcp.SetDeadline(time.Now().Add(headerTimeout))
	tlsConn := tls.Server(&batchConn{TCPConn: c.tcp, client: c, buffered: buffered}, c.frontend.tls)
	if err := tlsConn.Handshake(); err != nil {
		c.rejectPlainHTTP(err)
		return false
	}
	_ = c.tcp.SetDeadline(time.Time{})
	c.readDeadline = time.Time{}
	state := tlsConn.ConnectionState()
	c.conn, c.serverName = tlsConn, normalizeHost(state.ServerName)
	if state.NegotiatedProtocol == "h2" {
		c.serveHTTP2(tlsConn)
		return false
	}
	return true
}

// growStack grows the goroutine's stack to the size that a TLS handshake needs while there is still
// little to copy. Otherwise the stack grows twice during the handshake, which costs 5% of its time.
//
//go:noinline
func growStack() {
	var frame [10 << 10]byte
	runtime.KeepAlive(&frame)
}

// rejectPlainHTTP sends a 400 response if the handshake failed because the client sent plain HTTP
// to the TLS port.
func (c *clientConn) rejectPlainHTTP(err error) {
	var recordErr tls.RecordHeaderError
	if !errors.As(err, &recordErr) || recordErr.Conn == nil {
		return
	}
	if prefix := string(recordErr.RecordHeader[:]); prefix == "GET /" || prefix == "HEAD " || prefix == "POST " || prefix == "PUT /" || prefix == "OPTIO" {
		_, _ = io.WriteString(c.tcp, "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nConnection: close\r\n\r\nThis port is for https://, not http://\n")
		c.lingeringClose()
	}
}

// Signatures of PROXY protocol versions 1 and 2 (haproxy.org, proxy-protocol.txt).
var (
	proxyV1Prefix    = []byte("PROXY ")
	proxyV2Signature = []byte("\r\n\r\n\x00\r\nQUIT\n")
)

var errProxyHeader = errors.New("malformed PROXY protocol header")

// readProxyHeader reads the PROXY protocol header, if there is one, and updates c.address. It
// returns any bytes read past the header.
func (c *clientConn) readProxyHeader() (rest []byte, err error) {
	buf := make([]byte, 0, 536) // the header size that receivers must support
	for {
		n, err := c.tcp.Read(buf[len(buf):cap(buf)])
		if err != nil {
			return nil, err
		}
		buf = buf[:len(buf)+n]
		size := 0
		switch {
		case bytes.HasPrefix(buf, proxyV2Signature):
			size, err = c.parseProxyV2(buf)
		case bytes.HasPrefix(buf, proxyV1Prefix):
			size, err = c.parseProxyV1(buf)
		case !bytes.HasPrefix(proxyV2Signature, buf) && !bytes.HasPrefix(proxyV1Prefix, buf):
			return buf, nil // no header; the load balancer is sending its own request
		}
		if err != nil || size > 0 {
			return buf[size:], err
		}
		if len(buf) == cap(buf) {
			return nil, errProxyHeader
		}
	}
}

// parseProxyV1 parses a header such as "PROXY TCP4 192.0.2.1 192.0.2.2 4711 443\r\n". It returns
// the header's size, or 0 if it is incomplete.
func (c *clientConn) parseProxyV1(buf []byte) (size int, err error) {
	line, _, complete := strings.Cut(string(buf), "\r\n")
	if !complete {
		return 0, nil
	}
	fields := strings.Fields(line)
	if len(fields) >= 2 && fields[1] == "UNKNOWN" {
		return len(line) + 2, nil
	}
	if len(fields) != 6 {
		return 0, errProxyHeader
	}
	c.address, err = netip.ParseAddrPort(net.JoinHostPort(fields[2], fields[4]))
	return len(line) + 2, err
}

// parseProxyV2 is like parseProxyV1 for the binary format, which consists of the signature, version
// and command, address family, length and addresses.
func (c *clientConn) parseProxyV2(buf []byte) (size int, err error) {
	const fixedLen = 16
	if len(buf) < fixedLen {
		return 0, nil
	}
	size = fixedLen + int(binary.BigEndian.Uint16(buf[14:]))
	if buf[12]>>4 != 2 || size > cap(buf) {
		return 0, errProxyHeader
	}
	if len(buf) < size {
		return 0, nil
	}
	addrLen := 0
	switch buf[13] >> 4 {
	case 1:
		addrLen = 4
	case 2:
		addrLen = 16
	}
	if buf[12]&15 == 0 || addrLen == 0 { // LOCAL command or no IP address, as in a health check
		return size, nil
	}
	if size < fixedLen+2*addrLen+4 {
		return 0, errProxyHeader
	}
	address, _ := netip.AddrFromSlice(buf[fixedLen:][:addrLen])
	c.address = netip.AddrPortFrom(address.Unmap(), binary.BigEndian.Uint16(buf[fixedLen+2*addrLen:]))
	return size, nil
}
