package network

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

const (
	mtuRestRounds = 10  // between two searches of a path's MTU
	minProbedMTU  = 512 // assumed to pass; no network's MTU is smaller
)

// OverlayMTU returns the MTU of this node's overlay networks, and the paths that drop packets of that size.
func (n *Network) OverlayMTU() swarm.OverlayMTU {
	n.reports.Lock()
	defer n.reports.Unlock()
	return n.mtu
}

// mtuSearch finds the largest packet that reaches one node, by bisection with one size per round
// (RFC 8899). A working path costs one probe in mtuRestRounds.
type mtuSearch struct {
	limit        int // the result; 0 if full-size packets pass
	passes, lost int // bounds of the running search; 0 before its first probe is lost
	rest         int
}

// next returns the size to probe in this round, or 0.
func (s *mtuSearch) next(full int) int {
	switch {
	case s.rest > 0:
		s.rest--
		return 0
	case s.lost == 0:
		return full
	}
	return (s.passes + s.lost + 1) / 2 // in the end lost again, in case that was chance
}

func (s *mtuSearch) observe(size int, passed bool) {
	switch {
	case s.lost == 0 && passed:
		*s = mtuSearch{rest: mtuRestRounds}
	case s.lost == 0:
		s.passes, s.lost = minProbedMTU, size
	case size == s.lost && passed:
		*s = mtuSearch{limit: s.limit}
	case size == s.lost:
		*s = mtuSearch{limit: s.passes, rest: mtuRestRounds}
	case passed:
		s.passes = size
	default:
		s.lost = size
	}
}

// searchMTUs advances the search on each path that has just carried a small probe, and publishes the results.
func (p *prober) searchMTUs(ctx context.Context, g underlay, targets []probeTarget) {
	n := p.network
	n.mu.Lock()
	fits := n.fits
	n.mu.Unlock()
	sizes := map[probeTarget]int{}
	for _, t := range targets {
		if path := p.vxlan[t.node]; path != nil && path.hits > 0 && p.sockets != nil {
			if size := path.mtu.next(fits.tunnel); size > 0 {
				sizes[t] = size
			}
		}
	}
	lost := p.exchangePadded(ctx, g, sizes)
	for t, size := range sizes {
		p.vxlan[t.node].mtu.observe(size, lost[t] == 0)
	}

	report := swarm.OverlayMTU{Default: fits.tunnel, Encrypted: fits.covered}
	for _, t := range targets {
		if path := p.vxlan[t.node]; path != nil && path.mtu.limit > 0 && len(report.Paths) < swarm.MaxPathReports {
			if report.Paths == nil {
				report.Paths = map[swarm.NodeID]int{}
			}
			report.Paths[t.node] = path.mtu.limit
		}
	}
	n.reports.Lock()
	defer n.reports.Unlock()
	n.mtu = report
}

// exchangePadded sends probes that are as large as a container's packets of the given sizes. It returns
// those that got no reply.
func (p *prober) exchangePadded(ctx context.Context, g underlay, sizes map[probeTarget]int) map[probeTarget]int {
	const headers = 8 + 14 // VXLAN and Ethernet
	pending, own := maps.Clone(sizes), meshAddress(g.own.Addr())
	for attempt := 0; attempt < probeAttempts && len(pending) > 0 && ctx.Err() == nil; attempt++ {
		for t, size := range pending {
			packet := probePacket(own)
			packet = slices.Concat(packet, make([]byte, max(headers+size-len(packet), 0)))
			p.sockets.send(packet, g.local().Addr(), "", netip.AddrPortFrom(t.via, g.own.Port()))
		}
		_ = p.sockets.receive(time.Now().Add(p.resend), func(r probeReply) bool { // the next small probes find a broken link
			maps.DeleteFunc(pending, func(t probeTarget, _ int) bool { return r == probeReply{meshAddress(t.via), own} })
			return len(pending) > 0
		})
	}
	return pending
}
