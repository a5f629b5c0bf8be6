package router

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/security/identity"
)

// Errors from connecting to a replica. No part of the request has been sent.
var (
	errDialFailed   = errors.New("cannot connect to the replica")
	errTLSHandshake = errors.New("TLS handshake with the replica failed")
	errNoHTTP2      = errors.New("the replica did not negotiate HTTP/2")
)

// minHandshakeTimeout applies if the route's connect timeout is shorter. The replica's kernel
// accepts a connection, but a handshake has to wait for the application.
const minHandshakeTimeout = 10 * time.Second

// dial opens a TCP connection to r, which fails within seconds if the replica's node is lost.
func (r *replica) dial(rt *route) (*net.TCPConn, error) {
	dialer := net.Dialer{
		Timeout:         cmp.Or(rt.ConnectTimeout, dialTimeout),
		KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: 2 * upstreamDeadTimeout, Interval: time.Second, Count: 5},
	}
	c, err := dialer.Dial("tcp", r.address)
	if err != nil {
		return nil, errors.Join(errDialFailed, err)
	}
	tcp := c.(*net.TCPConn)
	setUserTimeout(tcp, upstreamDeadTimeout)
	return tcp, nil
}

// upstreamServerName returns the TLS server name (SNI) to send to an HTTPS replica.
func (x *exchange) upstreamServerName() string { return cmp.Or(x.route.ServerName, x.hostName) }

// startTLS performs a client handshake on c, offering the given ALPN protocols. It closes c on
// failure.
func startTLS(c net.Conn, rt *route, serverName string, protocols ...string) (*tls.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), max(rt.ConnectTimeout, minHandshakeTimeout))
	defer cancel()
	config := upstreamTLSConfig(serverName, protocols...)
	if rt.toManagers() {
		var err error
		if config, err = identity.Pinned(rt.ManagerRoots, identity.ProtocolDomain); err != nil {
			_ = c.Close()
			return nil, fmt.Errorf("%w: %w", errTLSHandshake, err)
		}
	}
	conn := tls.Client(c, config)
	if err := conn.HandshakeContext(ctx); err != nil {
		_ = c.Close()
		return nil, fmt.Errorf("%w: %w", errTLSHandshake, err)
	}
	return conn, nil
}

// upstreamTLSConfig returns a configuration that favors compatibility. Replicas use self-signed
// certificates, and the alternative to an old cipher is plain HTTP on the same network.
func upstreamTLSConfig(serverName string, protocols ...string) *tls.Config {
	return &tls.Config{
		ServerName: serverName, NextProtos: protocols,
		InsecureSkipVerify: true, MinVersion: tls.VersionTLS10, CipherSuites: upstreamCipherSuites(),
	}
}

// upstreamCipherSuites returns Go's secure cipher suites, and AES with RSA key exchange.
var upstreamCipherSuites = sync.OnceValue(func() []uint16 {
	ids := []uint16{
		tls.TLS_RSA_WITH_AES_128_GCM_SHA256, tls.TLS_RSA_WITH_AES_256_GCM_SHA384,
		tls.TLS_RSA_WITH_AES_128_CBC_SHA, tls.TLS_RSA_WITH_AES_256_CBC_SHA,
	}
	for _, suite := range tls.CipherSuites() {
		ids = append(ids, suite.ID)
	}
	return ids
})
