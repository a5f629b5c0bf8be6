package compose

import (
	"net"
	"time"
)

// Ask returns the name of the service whose probe responds at an address, or "nobody".
func Ask(network, address string) string {
	const timeout = 2 * time.Second
	conn, err := net.DialTimeout(network, address, timeout)
	if err != nil {
		return "nobody"
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(timeout)) // the connection is open
	if network == "udp" {
		_, _ = conn.Write([]byte("?")) // the read fails too
	}
	name := make([]byte, 64)
	n, err := conn.Read(name)
	if err != nil {
		return "nobody"
	}
	return string(name[:n])
}
