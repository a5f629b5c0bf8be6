package lab

import (
	"crypto/tls"
	"io"
	"net"
)

// Forward makes a TCP server on this machine, such as an S3 server on the loopback address,
// reachable by the hosts. It returns the address that they use. The caller must call stop.
func (c *Cluster) Forward(server string) (address string, stop func(), err error) {
	listener, err := c.wires.listen(net.JoinHostPort(switchHost, "0"))
	if err != nil {
		return "", nil, err
	}
	go Relay(listener, server)
	return listener.Addr().String(), func() { _ = listener.Close() }, nil
}

// ForwardTLS is Forward with TLS in front of the server. The hosts' daemons trust its certificate.
func (c *Cluster) ForwardTLS(server string) (address string, stop func(), err error) {
	certificate, err := tls.LoadX509KeyPair(c.ca, c.ca)
	if err != nil {
		return "", nil, err
	}
	listener, err := c.wires.listen(net.JoinHostPort(switchHost, "0"))
	if err != nil {
		return "", nil, err
	}
	go Relay(tls.NewListener(listener, &tls.Config{Certificates: []tls.Certificate{certificate}}), server)
	return listener.Addr().String(), func() { _ = listener.Close() }, nil
}

// Relay forwards the listener's connections to a TCP server until the listener is closed.
func Relay(listener net.Listener, server string) {
	for {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		go forward(conn, server)
	}
}

// forward copies data both ways until either side closes its connection.
func forward(client net.Conn, address string) {
	defer client.Close()
	server, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	go func() {
		_, _ = io.Copy(server, client)
		server.Close()
	}()
	_, _ = io.Copy(client, server)
}
