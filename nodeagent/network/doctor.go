package network

import (
	"cmp"
	"errors"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/nodeagent/network/balancing"
	"github.com/gitswarm/gitswarm/nodeagent/network/doctor"
	"github.com/gitswarm/gitswarm/nodeagent/network/namespace"
	"github.com/gitswarm/gitswarm/swarm"
)

// Finding is what Doctor says of one thing.
//
// Deprecated: use doctor.Finding.
type Finding = doctor.Finding

// Doctor looks for what keeps the network of a host from working, and changes
// nothing. HostNetNS and prefix are those of Options, with their defaults. Other
// nodes send containers' traffic to the data port, and connect to others.
func Doctor(hostNetNS, prefix string, dataPort uint16, others ...swarm.Port) ([]doctor.Finding, error) {
	all, err := Firewall(hostNetNS, prefix, dataPort, others...)
	return all, errors.Join(err, namespace.Enter(cmp.Or(hostNetNS, ownNamespace), func() error {
		all = append(all, doctor.BridgeFilter(), examineFrames(), examineBalancing(), doctor.ConnectionTracking(), doctor.SCTP())
		if refusesHeaderWrites() {
			all = append(all, doctor.Finding{
				Name: "header writes",
				Text: "the kernel refuses them in an unprivileged container, so this node cannot hold a floating IP, " +
					"or reach its own replicas through [::1] or another node's IPv6 address",
				Remedy: "connect to 127.0.0.1 or to the service's name, or run the node in a VM",
			})
		}
		return nil
	}))
}

const ownNamespace = "/proc/thread-self/ns/net"

// Firewall is the part of Doctor that examines the host's firewall. It starts no process, and is
// cheap enough to call periodically. A dataPort of 0 means that the node has no tunnels. Ports
// with a Target are published ports.
func Firewall(hostNetNS, prefix string, dataPort uint16, ports ...swarm.Port) (all []doctor.Finding, err error) {
	err = namespace.Enter(cmp.Or(hostNetNS, ownNamespace), func() error {
		all, err = doctor.Firewall(cmp.Or(prefix, defaultPrefix), dataPort, ports)
		return err
	})
	return all, err
}

func examineFrames() doctor.Finding {
	if err := tryFrames(); err != nil {
		return doctor.Finding{
			Name: "anti-spoofing", Text: "the kernel cannot filter bridged frames, so containers can spoof each other's addresses: " + err.Error(),
			Remedy: "use a kernel with CONFIG_NF_TABLES_BRIDGE",
		}
	}
	return doctor.Finding{Name: "anti-spoofing", OK: true, Text: "containers cannot spoof each other's addresses"}
}

// tryFrames makes a table of family bridge, in a namespace of its own.
func tryFrames() error {
	return namespace.OnThread(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return err
		}
		conn, err := nftables.New()
		if err != nil {
			return err
		}
		name := names{defaultPrefix}.frames()
		conn.AddTable(tableOf(name))
		conn.AddChain(chainOf(name, "arriving", frameTable().Chains["arriving"]))
		return conn.Flush()
	})
}

func examineBalancing() doctor.Finding {
	f := doctor.Finding{Name: "services", OK: true, Text: "--service-balancing auto uses eBPF socket load balancing, without packet rewriting"}
	if _, err := balancing.Try(); err != nil {
		f.Text = "load balanced by nftables in each container, because eBPF is unavailable: " + err.Error()
	}
	return f
}
