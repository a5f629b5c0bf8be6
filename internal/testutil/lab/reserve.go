package lab

import (
	"fmt"
	"math/rand/v2"
	"net"
	"syscall"
)

// Reserve returns a number below n that no test process on this host holds for the same resource, such
// as a port or a subnet. The reservation is an abstract Unix socket, which ends with release or this process.
func Reserve(resource string, n int) (number int, release func(), err error) {
	fd, err := syscall.Socket(syscall.AF_UNIX, syscall.SOCK_DGRAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, nil, fmt.Errorf("reserve a %s: %w", resource, err)
	}
	for _, number := range rand.Perm(n) {
		name := fmt.Sprintf("@gitswarm-lab/%s/%d", resource, number)
		if err = syscall.Bind(fd, &syscall.SockaddrUnix{Name: name}); err == nil {
			return number, func() { syscall.Close(fd) }, nil
		}
	}
	syscall.Close(fd)
	return 0, nil, fmt.Errorf("reserve one of %d %ss: %w", n, resource, err)
}

// FreePort reserves a TCP port of the loopback address on which nothing listens. It is above the ports
// that gitswarm uses, and below those that the kernel gives to outgoing connections.
func FreePort() (port int, err error) {
	const lowest, highest = 24000, 32000
	for range 100 {
		if port, _, err = Reserve("port", highest-lowest); err != nil {
			return 0, err
		}
		var listener net.Listener
		if listener, err = net.Listen("tcp", loopback(lowest+port)); err == nil {
			return lowest + port, listener.Close()
		}
	}
	return 0, fmt.Errorf("find a free port: %w", err)
}

// FreeAddress returns the loopback address with a FreePort.
func FreeAddress() (string, error) {
	port, err := FreePort()
	return loopback(port), err
}

func loopback(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }
