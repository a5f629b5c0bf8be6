package offsite

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/http"
	"time"

	"github.com/gitswarm/gitswarm/internal/testhook"
)

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// simulatedDial is nil except in a simulated cluster.
var simulatedDial dialFunc

func init() { testhook.SetBucketDialer = func(dial dialFunc) { simulatedDial = dial } }

// newTransport returns an HTTP transport whose connections fail when they stall. Requests have no
// overall timeout, because a part can take arbitrarily long on a slow link.
func newTransport(authority []byte, stall time.Duration) (*http.Transport, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if len(authority) > 0 {
		var err error
		if config.RootCAs, err = x509.SystemCertPool(); err != nil {
			config.RootCAs = x509.NewCertPool()
		}
		if !config.RootCAs.AppendCertsFromPEM(authority) {
			return nil, errors.New("the CA file contains no PEM certificate")
		}
	}
	dial := (&net.Dialer{Timeout: stall / 3}).DialContext
	if simulatedDial != nil {
		dial = simulatedDial
	}
	return &http.Transport{
		Proxy: http.ProxyFromEnvironment,
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := dial(ctx, network, address)
			if err != nil {
				return nil, err
			}
			// Otherwise the kernel keeps sending an abandoned upload, which could overwrite its retry.
			if tcp, ok := conn.(*net.TCPConn); ok {
				_ = tcp.SetLinger(0) // fails only if the connection is closed
			}
			return stallConn{conn, stall}, nil
		},
		TLSClientConfig:     config,
		MaxIdleConnsPerHost: maxBuffers,
		IdleConnTimeout:     stall / 2,
		DisableCompression:  true,
	}, nil
}

// stallConn is a connection that times out when no data moves in either direction. A write also
// extends the deadline of the pending read, which waits for the response during a whole upload.
type stallConn struct {
	net.Conn
	timeout time.Duration
}

// Read implements io.Reader.
func (c stallConn) Read(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(c.timeout)) // fails only if the connection is closed
	return c.Conn.Read(p)
}

// Write implements io.Writer.
func (c stallConn) Write(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(c.timeout)) // as above
	return c.Conn.Write(p)
}
