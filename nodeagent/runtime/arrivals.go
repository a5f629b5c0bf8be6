package runtime

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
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

// States of a TCP socket, as /proc/PID/net/tcp writes them (tcp_states.h).
const (
	tcpEstablished = "01"
	tcpSynReceived = "03"
	tcpListening   = "0A"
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
	for quiet := 0; quiet < 2; {
		now := callersOf(pid)
		if quiet++; now.waiting || now.connected && time.Since(began) < requestTime {
			quiet = 0
		}
		if sleep.For(ctx, callersLook) != nil {
			return
		}
	}
}

// callersOf looks at the sockets of the process's network.
func callersOf(pid int) (found callers) {
	listening, connected := make(map[string]bool), make(map[string]bool) // by port
	for _, family := range []string{"tcp", "tcp6"} {
		text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/net/%s", pid, family)) // it may have ended
		for line := range strings.Lines(string(text)) {
			columns := strings.Fields(line) // sl, local, remote, state, queues, …
			if len(columns) < 5 {
				continue
			}
			_, port, _ := strings.Cut(columns[1], ":")
			_, accepts, _ := strings.Cut(columns[4], ":")
			switch columns[3] {
			case tcpSynReceived:
				found.waiting = true
			case tcpListening:
				listening[port] = true
				found.waiting = found.waiting || strings.Trim(accepts, "0") != ""
			case tcpEstablished:
				connected[port] = connected[port] || !loopback(columns[2])
			}
		}
	}
	for port := range listening {
		found.connected = found.connected || connected[port]
	}
	return found
}

// loopback reports whether an address as the kernel writes it, in words of the
// machine's own order, is 127.0.0.0/8, also within IPv6, or ::1.
func loopback(socket string) bool {
	address, _, _ := strings.Cut(socket, ":")
	if len(address) == 32 && !strings.HasPrefix(address, "0000000000000000FFFF0000") {
		return address == "00000000000000000000000001000000"
	}
	return strings.HasSuffix(address, "7F")
}
