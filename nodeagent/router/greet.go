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

// greet does what comes before the first request: a balancer says who the client is, and
// TLS begins. It reports whether requests of HTTP/1.1 follow.
func (c *connection) greet() bool {
	var err error
	if c.raw, err = c.tcp.SyscallConn(); err != nil {
		return false
	}
	var said []byte
	if trusted := c.front.server.now.Load().balancers; len(trusted) > 0 && trusted.has(c.address.Addr()) {
		c.readUntil(time.Now().Add(headTime))
		if said, err = c.readProxyHeader(); err != nil {
			return false
		}
	}
	c.peer = c.address.Addr().String()
	if !c.secure {
		c.in.Give(said)
		return true
	}

	growStack()
	_ = c.tcp.SetDeadline(time.Now().Add(headTime))
	secure := tls.Server(&wire{TCPConn: c.tcp, client: c, said: said}, c.front.tls)
	if err := secure.Handshake(); err != nil {
		c.sayWhy(err)
		return false
	}
	_ = c.tcp.SetDeadline(time.Time{})
	c.until = time.Time{}
	about := secure.ConnectionState()
	c.conn, c.opened = secure, hostOf(about.ServerName)
	if about.NegotiatedProtocol == "h2" {
		c.passToHTTP2(secure)
		return false
	}
	return true
}

// growStack gives a goroutine the stack that a handshake needs, while there is little to
// copy. Else that happens twice in the middle of it, and takes 5 % of its time.
//
//go:noinline
func growStack() {
	var room [10 << 10]byte
	runtime.KeepAlive(&room)
}

// sayWhy answers who speaks HTTP where TLS is expected.
func (c *connection) sayWhy(err error) {
	var wrong tls.RecordHeaderError
	if !errors.As(err, &wrong) || wrong.Conn == nil {
		return
	}
	if begin := string(wrong.RecordHeader[:]); begin == "GET /" || begin == "HEAD " || begin == "POST " || begin == "PUT /" || begin == "OPTIO" {
		_, _ = io.WriteString(c.tcp, "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nConnection: close\r\n\r\nThis port is for https://, not http://\n")
		c.linger()
	}
}

// The PROXY protocol begins with one of these (haproxy.org, proxy-protocol.txt).
var (
	proxyText   = []byte("PROXY ")
	proxyBinary = []byte("\r\n\r\n\x00\r\nQUIT\n")
)

var errProxyHeader = errors.New("the header of the PROXY protocol is malformed")

// readProxyHeader reads who the client is, if the balancer says so, and returns what came
// after that.
func (c *connection) readProxyHeader() (rest []byte, err error) {
	said := make([]byte, 0, 536) // the longest header that has to be understood
	for {
		n, err := c.tcp.Read(said[len(said):cap(said)])
		if err != nil {
			return nil, err
		}
		said = said[:len(said)+n]
		size := 0
		switch {
		case bytes.HasPrefix(said, proxyBinary):
			size, err = c.readProxyBinary(said)
		case bytes.HasPrefix(said, proxyText):
			size, err = c.readProxyText(said)
		case !bytes.HasPrefix(proxyBinary, said) && !bytes.HasPrefix(proxyText, said):
			return said, nil // it sends requests of its own
		}
		if err != nil || size > 0 {
			return said[size:], err
		}
		if len(said) == cap(said) {
			return nil, errProxyHeader
		}
	}
}

// readProxyText reads "PROXY TCP4 192.0.2.1 192.0.2.2 4711 443\r\n", and returns its size;
// 0 if it is not complete.
func (c *connection) readProxyText(said []byte) (size int, err error) {
	line, _, whole := strings.Cut(string(said), "\r\n")
	if !whole {
		return 0, nil
	}
	words := strings.Fields(line)
	if len(words) >= 2 && words[1] == "UNKNOWN" {
		return len(line) + 2, nil
	}
	if len(words) != 6 {
		return 0, errProxyHeader
	}
	c.address, err = netip.ParseAddrPort(net.JoinHostPort(words[2], words[4]))
	return len(line) + 2, err
}

// readProxyBinary reads version 2: the signature, version and command, family, length of
// what follows, addresses.
func (c *connection) readProxyBinary(said []byte) (size int, err error) {
	const fixed = 16
	if len(said) < fixed {
		return 0, nil
	}
	size = fixed + int(binary.BigEndian.Uint16(said[14:]))
	if said[12]>>4 != 2 || size > cap(said) {
		return 0, errProxyHeader
	}
	if len(said) < size {
		return 0, nil
	}
	length := 0
	switch said[13] >> 4 {
	case 1:
		length = 4
	case 2:
		length = 16
	}
	if said[12]&15 == 0 || length == 0 { // the balancer checks whether anybody is there
		return size, nil
	}
	if size < fixed+2*length+4 {
		return 0, errProxyHeader
	}
	address, _ := netip.AddrFromSlice(said[fixed:][:length])
	c.address = netip.AddrPortFrom(address.Unmap(), binary.BigEndian.Uint16(said[fixed+2*length:]))
	return size, nil
}
