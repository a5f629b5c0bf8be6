package doctor

import (
	"fmt"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/swarm"
)

// The codes of findings that are not OK.
const (
	CodePortClosed     = "firewall-port-closed"      // the host's firewall drops connections to Port
	CodePortUnfiltered = "firewall-port-unfiltered"  // Port is reachable although the host's firewall closes it
	CodeForwardDropped = "firewall-drops-containers" // the host's firewall drops container traffic; transient unless Outage
)

// Finding is the result of one diagnostic check.
type Finding struct {
	Name   string // name of the check, such as "bridge filter"
	OK     bool
	Text   string // description of the result
	Remedy string // suggested fix if OK is false

	Code   string     // stable identifier; only findings about ports and forwarded traffic have one
	Port   swarm.Port // the affected port, if any
	Outage bool       // the traffic is certainly dropped, whatever its source, until an administrator acts
}

// BridgeFilter checks whether bridged packets traverse iptables (br_netfilter).
func BridgeFilter() Finding {
	on := func(tables string) bool { return readProc("net/bridge/bridge-nf-call-"+tables) == "1" }
	f := Finding{Name: "bridge filter", OK: !on("iptables") && !on("ip6tables"), Text: "bridged packets bypass iptables"}
	if !f.OK {
		f.Text = "bridged packets traverse iptables, which costs 20% of throughput and lets third-party rules drop them"
		f.Remedy = "sysctl -w net.bridge.bridge-nf-call-iptables=0 net.bridge.bridge-nf-call-ip6tables=0, unless another program needs it"
	}
	return f
}

// ConnectionTracking checks that the conntrack table is less than 80% full.
func ConnectionTracking() Finding {
	count, _ := strconv.Atoi(readProc("net/netfilter/nf_conntrack_count"))
	limit, _ := strconv.Atoi(readProc("net/netfilter/nf_conntrack_max"))
	f := Finding{Name: "connection tracking", OK: limit == 0 || count < limit/10*8, Text: fmt.Sprintf("%d of %d connections", count, limit)}
	if !f.OK {
		f.Remedy = fmt.Sprintf("sysctl -w net.netfilter.nf_conntrack_max=%d: a full table drops new connections", limit*4)
	}
	return f
}

// SCTP reports whether the kernel supports SCTP. Few containers need it, so the finding is always
// OK.
func SCTP() Finding {
	f := Finding{Name: "SCTP", OK: true, Text: "available to containers"}
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, unix.IPPROTO_SCTP)
	if err != nil {
		f.Text = "ports can be published, but containers on this node cannot use SCTP: the kernel lacks CONFIG_IP_SCTP"
		return f
	}
	_ = unix.Close(socket)
	return f
}

func readProc(key string) string {
	b, _ := os.ReadFile("/proc/sys/" + key)
	return strings.TrimSpace(string(b))
}
