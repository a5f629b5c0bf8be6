package network

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	probeInterval = 3 * time.Second
	probeResend   = 330 * time.Millisecond
	probeAttempts = 3 // per round, so that a lossy path is not mistaken for a broken one
)

// pathsFile persists the blocked and relayed paths, so that a daemon restart neither interrupts a
// relay nor clears an alert.
const pathsFile = "paths.json"

// Paths returns the paths to other nodes that do not work as configured, most severe first.
func (n *Network) Paths() []swarm.PathReport {
	n.reports.Lock()
	defer n.reports.Unlock()
	return slices.Clone(n.paths[:min(len(n.paths), swarm.MaxPathReports)])
}

// loadPaths restores the path state saved by a previous daemon. If the file is missing or invalid,
// probing rediscovers the state.
func (n *Network) loadPaths() {
	data, err := os.ReadFile(filepath.Join(n.options.Dir, pathsFile))
	if err != nil || json.Unmarshal(data, &n.paths) != nil {
		n.paths = nil
	}
	n.relays = map[swarm.NodeID]relayMode{}
	for _, path := range n.paths {
		if path.State == swarm.PathRelayed {
			n.relays[path.Node] = relayActive
		}
	}
}

func (n *Network) savePaths(paths []swarm.PathReport) error {
	file := filepath.Join(n.options.Dir, pathsFile)
	if len(paths) > 0 {
		return atomicfile.WriteFile(file, must(json.Marshal(paths)))
	}
	if err := os.Remove(file); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// Probe checks connectivity to other nodes until ctx is canceled. If VXLAN is blocked but WireGuard
// is not, it relays VXLAN through WireGuard. It calls changed whenever the result of Paths or
// OverlayMTU changes.
func (n *Network) Probe(ctx context.Context, changed func()) error {
	p := n.newProber()
	defer func() { p.sockets.close() }()
	for {
		before, mtu := n.Paths(), n.OverlayMTU()
		wait := probeInterval
		if suspect := p.round(ctx); suspect {
			wait = 0
		}
		if !slices.Equal(before, n.Paths()) || !reflect.DeepEqual(mtu, n.OverlayMTU()) {
			changed()
		}
		select {
		case <-ctx.Done():
			return nil
		case <-n.peersChanged:
		case <-time.After(wait):
		}
	}
}

// prober holds the state of the Probe loop.
type prober struct {
	network   *Network
	resend    time.Duration
	sockets   *probeSockets
	vxlan     map[swarm.NodeID]*vxlanPath
	wireGuard map[swarm.NodeID]*wireGuardPath
}

func (n *Network) newProber() *prober {
	p := &prober{network: n, resend: probeResend, vxlan: map[swarm.NodeID]*vxlanPath{}, wireGuard: map[swarm.NodeID]*wireGuardPath{}}
	n.reports.Lock()
	defer n.reports.Unlock()
	for _, path := range n.paths {
		switch {
		case path.Encrypted:
			p.wireGuard[path.Node] = &wireGuardPath{since: time.Now().Add(-silenceBlocked)}
		case path.State == swarm.PathRelayed:
			p.vxlan[path.Node] = &vxlanPath{misses: blockedAfter, relay: relayActive}
		default:
			p.vxlan[path.Node] = &vxlanPath{misses: blockedAfter, relayMisses: blockedAfter, relay: relayStandby}
		}
	}
	return p
}

// probeTarget is a node to probe.
type probeTarget struct {
	node    swarm.NodeID
	via     netip.Addr
	conduit string    // WireGuard link that encrypted networks use to reach the node, if any
	peer    remoteKey // the node's peer entry on that link
}

// targets returns the nodes to probe and the node-to-node network configuration from the last call
// to Set. Before the first call, ok is false. A node remains a target while its path is blocked or
// relayed.
func (p *prober) targets() (g underlay, all []probeTarget, ok bool) {
	n := p.network
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.want.host == nil {
		return g, nil, false
	}
	g = n.underlay
	probed, encrypted := probePeers(n.last.Node, n.last.Nodes), encrypts(n.last)
	for _, node := range n.last.Nodes {
		path := cmp.Or(p.vxlan[node.ID], &vxlanPath{})
		retained := node.Probe != 0 && (path.relay == relayActive || path.relay == relayStandby && !node.Down)
		via, other := g.others[node.ID]
		if !other || via.IsLoopback() || !probed[node.ID] && !retained {
			continue
		}
		t := probeTarget{node: node.ID, via: via}
		if generation, ok := g.by[via]; ok && encrypted {
			t.peer = g.remoteKeys[generation][via]
			if _, is := n.want.host.Links[n.names.conduit(generation)].Peers[t.peer.key]; is {
				t.conduit = n.names.conduit(generation)
			}
		}
		all = append(all, t)
	}
	return g, all, true
}

// round probes every target once and updates relays and reports. It reports whether a path has
// started to lose probes, in which case the next round should start immediately.
func (p *prober) round(ctx context.Context) (suspect bool) {
	g, targets, ok := p.targets()
	if !ok {
		return false
	}
	replies := p.exchange(ctx, g, targets)
	if ctx.Err() != nil {
		return false
	}

	reports := p.wireGuardReports(targets)
	paths, relays := map[swarm.NodeID]*vxlanPath{}, map[swarm.NodeID]relayMode{}
	for _, t := range targets {
		if replies == nil { // this node cannot probe; its peers will report the failure
			break
		}
		path, from := cmp.Or(p.vxlan[t.node], &vxlanPath{}), meshAddress(t.via)
		path.observe(replies[probeReply{from, meshAddress(g.own.Addr())}], replies[probeReply{from, relayAddress(g.own.Addr())}])
		paths[t.node] = path
		if path.relay != 0 {
			relays[t.node] = path.relay
		}
		if state := path.state(); state != "" {
			reports = append(reports, swarm.PathReport{Node: t.node, State: state, Port: g.own.Port()})
		}
		suspect = suspect || path.lost() > 0 && path.lost() < blockedAfter
	}
	p.vxlan = paths
	p.network.setRelays(ctx, relays)
	p.network.setPaths(reports)
	p.searchMTUs(ctx, g, targets)
	return suspect
}

// exchange sends one round of probes and returns the replies, or nil if there is no probe link.
func (p *prober) exchange(ctx context.Context, g underlay, targets []probeTarget) map[probeReply]bool {
	if len(targets) == 0 {
		p.sockets.close()
		p.sockets = nil
		return nil
	}
	n, own := p.network, g.own.Addr()
	if slices.ContainsFunc(targets, func(t probeTarget) bool { return p.sockets != nil && t.conduit != "" && p.silent(t) }) {
		p.sockets.close() // the WireGuard link may have been recreated
		p.sockets = nil
	}
	if p.sockets == nil {
		var err error
		if p.sockets, err = openProbeSockets(n.kernel.path(""), n.names); err != nil {
			n.log.Debug("cannot probe paths to other nodes", "err", err)
			return nil
		}
	}

	pending, replies := map[probeReply]func(){}, map[probeReply]bool{}
	for _, t := range targets {
		expect := func(replyTo, from, to netip.Addr) {
			pending[probeReply{meshAddress(t.via), replyTo}] = func() {
				p.sockets.send(probePacket(replyTo), from, "", netip.AddrPortFrom(to, g.own.Port()))
			}
		}
		expect(meshAddress(own), g.local().Addr(), t.via)
		if g.relays[t.via] != 0 {
			expect(relayAddress(own), own, relayAddress(t.via))
		}
		if p.sockets.links[t.conduit] != 0 { // the peer discards this datagram, but its WireGuard must respond with a keepalive
			const discard = 9
			p.sockets.send([]byte{0}, meshAddress(own), t.conduit, netip.AddrPortFrom(meshAddress(t.via), discard))
		}
	}
	for attempt := 0; attempt < probeAttempts && len(pending) > 0 && ctx.Err() == nil; attempt++ {
		for _, send := range pending {
			send()
		}
		err := p.sockets.receive(time.Now().Add(p.resend), func(r probeReply) bool {
			if _, expected := pending[r]; expected {
				replies[r] = true
				delete(pending, r)
			}
			return len(pending) > 0
		})
		if err != nil { // the link was deleted or is down
			_ = sleep.For(ctx, p.resend)
		}
	}
	if len(pending) > 0 { // the probe link may have been recreated
		p.sockets.close()
		p.sockets = nil
	}
	return replies
}

// silent reports whether the WireGuard peer has sent nothing for two probe intervals.
func (p *prober) silent(t probeTarget) bool {
	path := p.wireGuard[t.node]
	return path == nil || time.Since(path.since) > 2*probeInterval
}

// wireGuardReports returns a report for each unresponsive WireGuard peer of the encrypted networks.
func (p *prober) wireGuardReports(targets []probeTarget) (reports []swarm.PathReport) {
	paths, peers := map[swarm.NodeID]*wireGuardPath{}, map[string]map[string]swarm.WireGuardPeer{}
	for _, t := range targets {
		if t.conduit == "" {
			continue
		}
		if _, queried := peers[t.conduit]; !queried {
			peers[t.conduit], _ = p.network.kernel.farEnds(t.conduit) // on error, treat the link as having received nothing
		}
		paths[t.node] = cmp.Or(p.wireGuard[t.node], &wireGuardPath{})
		if state := paths[t.node].observe(peers[t.conduit][t.peer.key].Received, time.Now()); state != "" {
			reports = append(reports, swarm.PathReport{Node: t.node, State: state, Port: t.peer.endpoint.Port(), Encrypted: true})
		}
	}
	p.wireGuard = paths
	return reports
}

// setRelays reconfigures the kernel if the relays have changed.
func (n *Network) setRelays(ctx context.Context, relays map[swarm.NodeID]relayMode) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if maps.Equal(relays, n.relays) || n.want.host == nil {
		return
	}
	n.relays = relays
	if _, err := n.set(ctx, n.last); err != nil && ctx.Err() == nil {
		n.log.Warn("failed to update WireGuard relays; the next check will retry", "err", err)
	}
}

// setPaths publishes reports and persists those whose state is not PathUnknown.
func (n *Network) setPaths(reports []swarm.PathReport) {
	order := []swarm.PathState{swarm.PathBlocked, swarm.PathUnknown, swarm.PathRelayed}
	slices.SortStableFunc(reports, func(a, b swarm.PathReport) int {
		return cmp.Or(slices.Index(order, a.State)-slices.Index(order, b.State), cmp.Compare(a.Node, b.Node))
	})
	n.reports.Lock()
	before := n.paths
	n.paths = reports
	n.reports.Unlock()

	confirmed := func(all []swarm.PathReport) []swarm.PathReport {
		return slices.DeleteFunc(slices.Clone(all), func(r swarm.PathReport) bool { return r.State == swarm.PathUnknown })
	}
	if now := confirmed(reports); !slices.Equal(now, confirmed(before)) {
		n.log.Info("paths to other nodes changed", "blocked_or_relayed", now)
		if err := n.savePaths(now); err != nil {
			n.log.Warn("failed to save the state of paths to other nodes", "err", err)
		}
	}
}
