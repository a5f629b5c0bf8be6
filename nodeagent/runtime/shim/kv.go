package shim

import (
	"fmt"
	"net"

	"github.com/gitswarm/gitswarm/internal/kv/relay"
	"github.com/gitswarm/gitswarm/nodeagent/network/namespace"
)

// KV serves the key-value API inside a container's network namespace. Nothing outside the namespace
// can reach the listener, so the connection itself identifies the task.
type KV struct {
	NetNS   string // path of the namespace; empty disables the API
	Address string // host:port in the namespace
	Daemon  string // path of the daemon's socket
	Task    string
}

// open listens before the container starts, and relays connections until the shim exits.
func (k KV) open() error {
	if k.NetNS == "" {
		return nil
	}
	err := namespace.Enter(k.NetNS, func() error {
		listener, err := net.Listen("tcp4", k.Address)
		if err == nil {
			go relay.Serve(listener, k.Task, k.dial)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("open the key-value API: %w", err)
	}
	return nil
}

func (k KV) dial() (relay.Conn, error) {
	return net.DialUnix("unix", nil, &net.UnixAddr{Name: k.Daemon})
}
