package floatingip

import (
	"fmt"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
)

// stallTimeout is how long a connection may be silent while it is opening, closing or waiting for an
// acknowledgment. A failover leaves such connections behind, and the kernel tracks them for minutes.
const stallTimeout = 10 * time.Second

// hasConnections reports whether a client has a live TCP connection to ip, which this node has had
// for the given time. Connection tracking also sees published ports, which have no socket.
func hasConnections(ip netip.Addr, held time.Duration) bool {
	flows, err := netlink.ConntrackTableList(netlink.ConntrackTable, netlink.InetFamily(familyOf(ip)))
	timeouts := readConntrackTimeouts()
	return err != nil || slices.ContainsFunc(flows, func(f *netlink.ConntrackFlow) bool {
		tcp, ok := f.ProtoInfo.(*netlink.ProtoInfoTCP)
		return ok && toAddr(f.Forward.DstIP) == ip && timeouts.isLive(tcp.State, time.Duration(f.TimeOut)*time.Second, held)
	})
}

// conntrackTimeouts holds the kernel's timeouts for TCP states. Every packet restarts an entry's
// timeout, so the remaining time shows how long the connection has been silent.
type conntrackTimeouts struct{ synReceived, established, unacknowledged, finWait, closeWait time.Duration }

func readConntrackTimeouts() conntrackTimeouts {
	read := func(state string) time.Duration {
		var seconds int64 // on failure, 0 makes every connection look live
		text, _ := os.ReadFile("/proc/sys/net/netfilter/nf_conntrack_tcp_timeout_" + state)
		_, _ = fmt.Sscan(string(text), &seconds)
		return time.Duration(seconds) * time.Second
	}
	return conntrackTimeouts{
		synReceived: read("syn_recv"), established: read("established"), finWait: read("fin_wait"), closeWait: read("close_wait"),
		unacknowledged: min(read("unacknowledged"), read("max_retrans")),
	}
}

// isLive judges an entry by its state and remaining time. An established connection may be idle for
// any time, unless its last packet predates the node's getting the address.
func (t conntrackTimeouts) isLive(state uint8, remaining, held time.Duration) bool {
	switch state {
	case nl.TCP_CONNTRACK_SYN_RECV:
		return t.synReceived-remaining < stallTimeout
	case nl.TCP_CONNTRACK_ESTABLISHED:
		if remaining <= t.unacknowledged && t.unacknowledged < t.established {
			return t.unacknowledged-remaining < stallTimeout
		}
		return t.established-remaining-time.Second <= held // remaining is rounded down
	case nl.TCP_CONNTRACK_FIN_WAIT:
		return t.finWait-remaining < stallTimeout
	case nl.TCP_CONNTRACK_CLOSE_WAIT:
		return t.closeWait-remaining < stallTimeout
	}
	return false
}
