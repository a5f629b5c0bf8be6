package runtime

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/nodeagent/internal/sockdiag"
	"github.com/gitswarm/gitswarm/nodeagent/network/listening"
	"github.com/gitswarm/gitswarm/nodeagent/network/namespace"
)

const (
	// acceptTime bounds how long a container that is to stop is given to accept
	// those who have connected: its program may have stopped to do so.
	acceptTime = time.Second

	// requestTime is how long those who are connected may take to send a request.
	// Many servers drop a connection without one as soon as they are asked to stop.
	requestTime = 250 * time.Millisecond

	// callersLook is the time between two looks at them.
	callersLook = 5 * time.Millisecond
)

// States of a TCP socket (tcp_states.h).
const (
	tcpEstablished = 1
	tcpSynReceived = 3
	tcpListening   = 10
)

// callers are those who have connected to listening sockets of a network.
type callers struct {
	waiting   bool // one was not accepted yet
	connected bool // one was, and comes from elsewhere
}

// awaitCallers returns when a process may be asked to stop without harm to those
// who connected just before. Nobody waits at a listening socket of its network then,
// at two looks in a row: what has just been accepted needs a moment too. A program
// that is asked to stop closes these sockets first, and the kernel then resets
// whoever it did not accept. Who was accepted has had the time to send a request.
// No new ones come: the load balancers have let go of the container. On the host's
// network others listen too, so there it returns at once.
func awaitCallers(ctx context.Context, pid int) {
	own, _ := os.Readlink("/proc/thread-self/ns/net") // the first thread may be in a container's; nothing is equal to a link that can't be read
	theirs, err := os.Readlink(fmt.Sprintf("/proc/%d/ns/net", pid))
	if err != nil || theirs == own {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, acceptTime)
	defer cancel()
	began := time.Now()
	for quiet := 0; ; {
		now := callersOf(pid)
		if quiet++; now.waiting || now.connected && time.Since(began) < requestTime {
			quiet = 0
		}
		if quiet == 2 || sleep.For(ctx, callersLook) != nil {
			return
		}
	}
}

// callersOf looks at the sockets of the process's network.
func callersOf(pid int) callers {
	sockets, err := querySockets(pid)
	if err != nil {
		sockets = readSockets(pid)
	}
	var found callers
	listens, connected := make(map[uint16]bool), make(map[uint16]bool) // by port
	for _, s := range sockets {
		switch s.State {
		case tcpSynReceived:
			found.waiting = true
		case tcpListening:
			listens[s.Port] = true
			found.waiting = found.waiting || s.Queued > 0
		case tcpEstablished:
			connected[s.Port] = connected[s.Port] || !s.Remote.IsLoopback()
		}
	}
	for port := range listens {
		found.connected = found.connected || connected[port]
	}
	return found
}

// querySockets lists the TCP sockets in the process's network namespace.
func querySockets(pid int) (all []sockdiag.Socket, err error) {
	err = namespace.Enter(fmt.Sprintf("/proc/%d/ns/net", pid), func() error {
		for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
			found, err := sockdiag.List(family, unix.IPPROTO_TCP, tcpEstablished, tcpSynReceived, tcpListening)
			if err != nil {
				return err
			}
			all = append(all, found...)
		}
		return nil
	})
	return all, err
}

// readSockets is the slower equivalent of querySockets for kernels without sock_diag. It fills in
// only the fields that callersOf needs.
func readSockets(pid int) (all []sockdiag.Socket) {
	number := func(hex string) uint64 {
		n, _ := strconv.ParseUint(hex, 16, 32) // the kernel wrote it
		return n
	}
	for _, family := range []string{"tcp", "tcp6"} {
		text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/net/%s", pid, family)) // it may have ended
		for line := range strings.Lines(string(text)) {
			columns := strings.Fields(line) // sl, local, remote, state, queues, …
			if len(columns) < 5 {
				continue
			}
			_, port, _ := strings.Cut(columns[1], ":")
			peer, _, _ := strings.Cut(columns[2], ":")
			_, queued, _ := strings.Cut(columns[4], ":")
			if remote, ok := listening.ParseAddress(peer); ok { // not the header
				all = append(all, sockdiag.Socket{
					State: int(number(columns[3])), Port: uint16(number(port)), Remote: remote, Queued: uint32(number(queued)),
				})
			}
		}
	}
	return all
}
