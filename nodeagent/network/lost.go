package network

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/network/connections"
	"github.com/gitswarm/gitswarm/nodeagent/network/namespace"
	"github.com/gitswarm/gitswarm/nodeagent/network/trace"
	"github.com/gitswarm/gitswarm/swarm"
)

// A node that is down says no goodbye, and a client that waits for an answer of one
// of its containers would wait for ever: TCP asks nobody whether he is still there.
// So connections to them are ended here, where their clients are.

// silenceLimit is after how much silence a node that is down is lost. Managers count
// one as down that only they do not hear; and a link that comes back soon cuts no
// connection.
const silenceLimit = 10 * time.Second

// EndLost ends the connections to containers of nodes that are down and answer nobody,
// and the attempts to connect to containers that have ended.
// It is to be called every few seconds, by one goroutine.
func (n *Network) EndLost(ctx context.Context) error {
	absent := n.absentNodes()
	host := n.kernel.path("")
	_ = each(ctx, absent, func(a *absentNode) error {
		a.answers = time.Since(a.since) < silenceLimit && answers(ctx, host, a.node) // later he is not called until he is up
		return nil
	})
	if ctx.Err() != nil {
		return nil
	}

	n.mu.Lock()
	defer n.mu.Unlock()
	n.silent = map[swarm.NodeID]time.Time{}
	down := map[swarm.NodeID]bool{}
	for _, a := range absent {
		if !a.answers {
			n.silent[a.node.ID], down[a.node.ID] = a.since, time.Since(a.since) >= silenceLimit
		}
	}
	return errors.Join(n.endLost(ctx, lost(n.last, down)), n.abortConnectsToRemoved(ctx))
}

// absentNode is another node that is down.
type absentNode struct {
	node    swarm.AssignedNode
	since   time.Time // nothing was heard of it
	answers bool
}

func (n *Network) absentNodes() []*absentNode {
	n.mu.Lock()
	defer n.mu.Unlock()
	var absent []*absentNode
	for _, node := range n.last.Nodes {
		if node.Down && node.ID != n.last.Node {
			absent = append(absent, &absentNode{node: node, since: cmp.Or(n.silent[node.ID], time.Now())})
		}
	}
	return absent
}

// answers reports whether a node answers where it takes containers' traffic.
func answers(ctx context.Context, host string, node swarm.AssignedNode) bool {
	at, err := netip.ParseAddrPort(node.DataPath)
	if err != nil {
		return false
	}
	answer, _ := trace.Echo(ctx, host, at.Addr().String(), trace.SmallPacket)
	return answer.OK
}

// lost lists the addresses of containers on some nodes, by address. One that another
// container has by now is not lost.
func lost(cfg Config, down map[swarm.NodeID]bool) []netip.Addr {
	if len(down) == 0 { // as nearly always: the rest looks at the whole cluster
		return nil
	}
	networks := map[swarm.NetworkID]swarm.AssignedNetwork{}
	for _, network := range cfg.Networks {
		networks[network.ID] = network
	}
	gone, held := map[netip.Addr]bool{}, map[netip.Addr]bool{}
	add := func(node swarm.NodeID, text string) {
		if ip, err := netip.ParseAddr(text); err == nil && down[node] {
			gone[ip] = true
		} else if err == nil {
			held[ip] = true
		}
	}
	on := func(node swarm.NodeID, addresses []swarm.Address) {
		for _, a := range addresses {
			add(node, a.IP)
			add(node, networks[a.Network].IPv6.Address(a).String())
		}
	}
	for _, e := range cfg.Endpoints {
		on(cfg.Node, e.Addresses)
	}
	for _, neighbor := range cfg.Neighbors {
		on(neighbor.Node, neighbor.Addresses)
	}
	for _, s := range cfg.Services {
		for _, b := range slices.Concat(s.Backends, s.Others) {
			add(b.Node, b.Entrance)
			add(b.Node, b.Entrance6)
		}
	}
	return slices.DeleteFunc(slices.SortedFunc(maps.Keys(gone), netip.Addr.Compare), func(ip netip.Addr) bool { return held[ip] })
}

// endLost ends the connections to addresses that were not lost the last time.
func (n *Network) endLost(ctx context.Context, all []netip.Addr) error {
	now := slices.DeleteFunc(slices.Clone(all), func(ip netip.Addr) bool { return slices.Contains(n.lost, ip) })
	if len(now) > 0 {
		spaces := []string{""}
		for _, s := range n.want.containers {
			if n.kernel.space(s.name) != nil {
				spaces = append(spaces, s.name)
			}
		}
		if err := each(ctx, spaces, func(name string) error { return n.kernel.apply(name, []change{endClients{now}}) }); err != nil {
			return err
		}
		n.log.Info("closed connections to containers on nodes that are down", "addresses", now)
	}
	n.lost = all
	return nil
}

// endClients ends the TCP connections of a namespace that lead to some addresses,
// whatever address the client knows.
type endClients struct{ of []netip.Addr }

func (c endClients) String() string {
	var lines []string
	for _, ip := range c.of {
		lines = append(lines, "conntrack -D -p tcp --reply-src "+ip.String(), "ss -K dst "+ip.String())
	}
	return strings.Join(lines, "\n")
}

func (endClients) on(kernelState, string) {}

func (b *batch) endClients(c endClients) error {
	elsewhere, err := connections.End(b.ns, b.link, c.of)
	if err != nil || b.space != "" || len(elsewhere) == 0 {
		return err
	}
	return namespace.Enter(b.kernel.path(b.space), elsewhere.Provoke)
}
