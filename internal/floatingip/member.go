package floatingip

import (
	"cmp"
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/floatingip/election"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	stepInterval = election.HeartbeatInterval / 2

	// Announcements can be lost, so they are repeated at growing intervals.
	minAnnounceInterval = 100 * time.Millisecond
	maxAnnounceInterval = 5 * time.Second
)

// member runs the election on one node and carries out its result.
type member struct {
	*process
	conn   *net.UDPConn
	state  *state
	saved  election.Promise
	kernel kernel
	health health

	role    swarm.FloatingIPRole // whose background work is running
	endRole func()               // ends that work

	heldSince time.Time // when the node last lacked the address; zero if that was before this process

	nextAnnouncement election.Time
	announceInterval time.Duration
}

// run leaves the address in place when it returns. A successor renews it, or it expires.
func (m *member) run(ctx context.Context) {
	var workers sync.WaitGroup
	defer workers.Wait()
	defer m.kernel.close()
	defer m.conn.Close()
	inbox := make(chan envelope, 64)
	m.health.checkLink(m.settings.Load())
	workers.Go(func() { m.receive(inbox) })
	workers.Go(func() { repeat(ctx, func() { m.health.checkLink(m.settings.Load()) }) })
	workers.Go(func() { repeat(ctx, func() { m.health.checkRouter(ctx, m.settings.Load) }) })
	var uplink uplinkProber
	workers.Go(func() { repeat(ctx, func() { m.health.checkUplink(&uplink, m.settings.Load().ip) }) })
	tick := time.NewTicker(stepInterval)
	defer tick.Stop()
	for {
		m.step()
		m.followRole(ctx, &workers)
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case e := <-inbox:
			m.state.Node.Receive(e.from, e.message, m.state.now())
		}
	}
}

func repeat(ctx context.Context, check func()) {
	for check(); sleep.For(ctx, checkInterval) == nil; {
		check()
	}
}

func (m *member) receive(inbox chan<- envelope) {
	packet := make([]byte, maxPacket)
	for {
		n, err := m.conn.Read(packet)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if e, ok := decodePacket(packet[:max(n, 0)], m.settings.Load().peers); ok {
			select {
			case inbox <- e:
			default: // the next heartbeat repeats it
			}
		}
	}
}

func (m *member) step() {
	s, seen, node, now := m.settings.Load(), m.health.get(), m.state.Node, m.state.now()
	problem := s.Problem
	if err := cmp.Or(seen.linkErr, seen.routerErr, seen.failure); err != nil {
		problem = err.Error()
	}
	node.Configure(s.Config, now)
	messages := node.Step(election.Local{
		LinkUp: seen.link.index != 0, Healthy: problem == "", Routed: seen.routed, Idle: seen.idle, NextHop: seen.link.own.String(),
		Uplink: seen.uplink,
	}, now)
	m.health.update(func(o *observations) { o.members, o.witnesses = node.Neighbors(now) })
	if problem == "" && node.CutOff(now) {
		problem = "it is cut off from the address's network, which other nodes reach. Check its cable, switch port or VLAN"
	}
	report := node.Report(now)
	report.Problem = problem
	m.report.Store(&report)

	if err := m.apply(s, seen.link); err != nil {
		m.health.fail(err)
		return // a message could release a lease that the kernel still honors
	}
	for id, message := range messages {
		if packet, err := encodePacket(s.Node, s.peers[id], message); err == nil {
			m.send(packet, s.peers[id])
		}
	}
}

// send never blocks for long. Packets to a dead neighbor fill the socket's buffer until ARP gives up.
func (m *member) send(packet []byte, to peer) {
	_ = m.conn.SetWriteDeadline(time.Now().Add(stepInterval / 2))
	_, _ = m.conn.WriteToUDPAddrPort(packet, to.address) // the peer reports lasting failures
}

// apply saves the node's promises and makes the kernel follow its role.
func (m *member) apply(s *settings, on link) error {
	node := m.state.Node
	if node.Promise != m.saved {
		if err := m.state.save(s.Dir); err != nil {
			return err
		}
		m.saved = node.Promise
	}
	if node.Role == swarm.FloatingIPHolder {
		err := m.kernel.serve(ruleset{ip: s.ip, link: on, hops: node.DrainingHops(m.state.now())}, node.Lease, m.state.now)
		if now := m.state.now(); err == nil && now >= m.nextAnnouncement && now < node.Lease {
			m.announceInterval = min(max(2*m.announceInterval, minAnnounceInterval), maxAnnounceInterval)
			m.nextAnnouncement = now + m.announceInterval
			_ = on.announce(s.ip) // it is repeated, and checkLink reports a link that is down
		}
		return err
	}
	m.nextAnnouncement, m.announceInterval = 0, 0
	if node.Role == swarm.FloatingIPDraining || node.Role == swarm.FloatingIPCandidate && m.kernel.applied.draining {
		return m.kernel.serve(ruleset{ip: s.ip, link: on, draining: true}, 0, m.state.now)
	}
	m.heldSince = time.Now()
	return m.kernel.clear()
}

// followRole runs the provider's command on a new holder, and watches the connections of a former one.
func (m *member) followRole(ctx context.Context, workers *sync.WaitGroup) {
	if m.role == m.state.Node.Role {
		return
	}
	m.endRole()
	m.role = m.state.Node.Role
	ctx, m.endRole = context.WithCancel(ctx)
	m.health.update(func(o *observations) { o.routed, o.idle = false, false })
	ip, since := m.settings.Load().ip, m.heldSince
	switch m.role {
	case swarm.FloatingIPHolder:
		workers.Go(func() {
			run := func() error { return runCommand(ctx, m.settings.Load().Options.Command, ip.String()) }
			if retryCommand(ctx, run, m.health.fail) == nil {
				m.health.update(func(o *observations) { o.routed, o.failure = ctx.Err() == nil, nil })
			}
		})
	case swarm.FloatingIPDraining:
		workers.Go(func() {
			repeat(ctx, func() {
				idle := !hasConnections(ip, time.Since(since))
				m.health.update(func(o *observations) { o.idle = idle })
			})
		})
	}
}
