package peers

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	discoveryWindow      = time.Minute      // follows startup or a period without a leader; nodes recorded as ready may still be disconnected
	fastAnnounceInterval = time.Second      // during discoveryWindow
	slowAnnounceInterval = 10 * time.Second // for nodes that have been down for long and may return with a new address
)

// findNearby runs local network discovery: it announces this manager and listens for others. This
// lets the cluster recover when the addresses of all nodes have changed.
func (p *Peers) findNearby(ctx context.Context, state *store.Store) {
	own, err := netip.ParseAddrPort(state.Here().Address)
	if err != nil || own.Addr().IsLoopback() {
		return // not on a network
	}
	var listening sync.WaitGroup
	defer listening.Wait()
	listening.Go(func() { p.listen(ctx, state) })
	announce(ctx, state, own)
}

// announce sends this manager's address to the local network while a node may be looking for it.
func announce(ctx context.Context, state *store.Store, own netip.AddrPort) {
	for windowStart, announced := time.Now(), (time.Time{}); ; {
		if leaderless(state) {
			windowStart = time.Now()
		}
		cluster, inWindow := state.View().ClusterID(), time.Since(windowStart) < discoveryWindow
		if cluster != "" && due(inWindow, time.Since(announced)) && shouldAnnounce(state, inWindow) {
			announced = time.Now()
			_ = wire.Announce(own.Addr(), cluster, own.Port()) // best effort: the network may be down
		}
		if sleep.For(ctx, sleep.Aligned(fastAnnounceInterval)) != nil {
			return
		}
	}
}

// due reports whether the next announcement is due, allowing for ticker jitter.
func due(inWindow bool, since time.Duration) bool {
	return inWindow || since > slowAnnounceInterval-fastAnnounceInterval/2
}

// listen receives the announcements of other managers while this one has no contact with a leader.
func (p *Peers) listen(ctx context.Context, state *store.Store) {
	for ctx.Err() == nil {
		cluster := state.View().ClusterID()
		if cluster == "" || !leaderless(state) {
			_ = sleep.For(ctx, sleep.Aligned(fastAnnounceInterval)) // the loop condition checks ctx
			continue
		}
		listenCtx, cancel := context.WithTimeout(ctx, fastAnnounceInterval)
		_ = wire.Discover(listenCtx, cluster, &p.heard) // if the port is in use, only known addresses are tried
		<-listenCtx.Done()
		cancel()
	}
}

func leaderless(state *store.Store) bool { return time.Since(state.LastContact()) > seekAfter }

// shouldAnnounce reports whether a node may be looking for a manager. During the discovery window,
// any other node may be looking. After the window, only the leader announces itself, and only while
// some node is not ready.
func shouldAnnounce(state *store.Store, inWindow bool) bool {
	self := state.Here().Incarnation
	leader, known := state.Leader()
	isLeader := known && leader.Incarnation == self
	if !inWindow && !isLeader {
		return false
	}
	nodes := state.View().Nodes()
	return inWindow && len(nodes) > 1 || isLeader && slices.ContainsFunc(nodes, func(node swarm.Node) bool {
		return node.ID != leader.Node && node.State != swarm.NodeReady
	})
}
