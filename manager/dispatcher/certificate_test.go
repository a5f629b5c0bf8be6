package dispatcher

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"testing"
	"time"

	"google.golang.org/grpc/test/bufconn"

	"github.com/gitswarm/gitswarm/internal/security/identity"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/peers"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// secured is a manager behind the port that it has in life.
type secured struct {
	*manager
	cluster swarm.Cluster
	port    *bufconn.Listener
}

func newSecured(t *testing.T) *secured {
	t.Helper()
	m := newManager(t)
	m.strict.Store(true)
	authority, err := identity.NewAuthority("c1", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	s := &secured{manager: m, cluster: swarm.Cluster{ID: "c1", Authority: authority}}
	m.propose(store.Command{PutCluster: &s.cluster})
	for _, node := range []swarm.Node{{ID: "w1", Role: swarm.RoleWorker}, {ID: "w2", Role: swarm.RoleWorker}, {ID: "m2", Role: swarm.RoleManager}} {
		m.propose(store.Command{PutNode: &node})
	}

	s.port = bufconn.Listen(socketBuffer)
	own := s.issue(t, "m1", swarm.RoleManager)
	port := identity.Listen(s.port, func() *tls.Config { return own.Server(identity.ProtocolWire) }, slog.New(slog.DiscardHandler))
	answers := peers.Answers{Sessions: m.dispatcher, Store: m.store, Content: m.blobs}
	ctx, cancel := context.WithCancel(t.Context())
	served := make(chan error, 2)
	wires := port.For(identity.ProtocolWire)
	go func() { served <- port.Serve(ctx) }()
	go func() { served <- wire.Serve(ctx, wires, wire.Services{Agents: m.dispatcher, Managers: answers}) }()
	t.Cleanup(func() {
		cancel()
		if err := errors.Join(<-served, <-served); err != nil {
			t.Error(err)
		}
	})
	return s
}

func (s *secured) issue(t testing.TB, node swarm.NodeID, role string) *identity.Node {
	t.Helper()
	key, csr, err := identity.NewRequest()
	if err != nil {
		t.Fatal(err)
	}
	chain, err := identity.Issue(s.cluster.Authority, csr, identity.Peer{Node: node, Role: role, Cluster: "c1"}, 0, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	n, err := identity.Create(t.TempDir(), key, chain, s.cluster.Authority.Trust)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// as makes agents come with a certificate.
func (s *secured) as(n *identity.Node) *secured {
	s.dial = s.dialTLS(n.Client(identity.ProtocolWire, swarm.RoleManager))
	return s
}

func (s *secured) dialTLS(config *tls.Config) func(context.Context) (net.Conn, error) {
	return func(ctx context.Context) (net.Conn, error) {
		raw, err := s.port.DialContext(ctx)
		if err != nil {
			return nil, err
		}
		conn := tls.Client(raw, config)
		return conn, conn.HandshakeContext(ctx)
	}
}

func TestANodeSpeaksForItselfAlone(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := newSecured(t)
		plain := s.dial
		w1 := s.issue(t, "w1", swarm.RoleWorker)
		s.as(w1).join("w1", wire.Held{}).mute()
		if _, err := s.tryJoin("w2", wire.Held{}); !contains(err, "its certificate is for another node") {
			t.Errorf("as w2, w1 was answered %v", err)
		}

		s.dial = plain // the socket of this machine
		s.join("m1", wire.Held{}).mute()
		if _, err := s.tryJoin("w2", wire.Held{}); !contains(err, `authenticate node "w2"`) {
			t.Errorf("as w2, this machine was answered %v", err)
		}
		s.dial = s.dialTLS(identity.Unverified(identity.ProtocolWire))
		if _, err := s.tryJoin("w2", wire.Held{}); err == nil {
			t.Error("whoever shows no certificate was let in")
		}
	})
}

func TestOneNodesSessionGivesAnotherNoBlobs(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := newSecured(t)
		s.shop(s.task(web1, "w1"))
		one := s.as(s.issue(t, "w1", swarm.RoleWorker)).join("w1", wire.Held{})
		two := s.as(s.issue(t, "w2", swarm.RoleWorker)).join("w2", wire.Held{})
		if _, err := one.client.Blob(t.Context(), one.welcome.Session, s.spec); err != nil {
			t.Error(err)
		}
		if _, err := two.client.Blob(t.Context(), one.welcome.Session, s.spec); !contains(err, "its certificate is for another node") {
			t.Errorf("with the session of w1, w2 was answered %v", err)
		}
	})
}

// TestANodeThatWasRemovedIsToldSo, as one that the state has never heard of is
// not: the cluster may have gone on from an old backup.
func TestANodeThatWasRemovedIsToldSo(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := newSecured(t)
		gone := swarm.NodeID("gone")
		s.propose(store.Command{PutNode: &swarm.Node{ID: gone, Role: swarm.RoleWorker}})
		s.propose(store.Command{By: "ana", RemoveNode: &gone})
		for _, c := range []struct {
			node    swarm.NodeID
			removed bool
			why     string
		}{
			{gone, true, "removed from the cluster"},
			{"new", false, "from before this node joined"},
		} {
			_, err := s.as(s.issue(t, c.node, swarm.RoleWorker)).tryJoin(c.node, wire.Held{})
			if wire.Removed(err) != c.removed || !contains(err, c.why) {
				t.Errorf("%s was answered %v", c.node, err)
			}
			if _, known := s.store.View().Node(c.node); known {
				t.Errorf("%s is known now", c.node)
			}
		}
	})
}

func TestANodeIsAskedToRenewWhenItsRoleOrTheAuthorityChanges(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := newSecured(t)
		one := s.as(s.issue(t, "w1", swarm.RoleWorker)).join("w1", wire.Held{})
		two := s.as(s.issue(t, "w2", swarm.RoleWorker)).join("w2", wire.Held{})
		renews := func(p *puppet) int {
			p.mu.Lock()
			defer p.mu.Unlock()
			return p.renews
		}
		s.propose(store.Command{By: "ana", PutNode: &swarm.Node{ID: "w1", Role: swarm.RoleManager, Availability: swarm.NodeActive}})
		within(t, "w1 is asked to renew", func() bool { return renews(one) == 1 })

		rotated, err := identity.Rotate(s.cluster.Authority, "c1", time.Now())
		if err != nil {
			t.Fatal(err)
		}
		cluster, _ := s.store.View().Cluster()
		cluster.Authority = rotated
		s.propose(store.Command{PutCluster: &cluster})
		within(t, "w2 is asked to renew", func() bool { return renews(two) == 1 })
		settle()
		if renews(one) != 1 {
			t.Errorf("w1 was asked %d times, though it has not answered yet", renews(one))
		}

		two.send(wire.FromAgent{Papers: &wire.Papers{Role: swarm.RoleWorker, Issuer: identity.IssuerOf(rotated)}})
		cluster, _ = s.store.View().Cluster()
		if cluster.Authority, err = identity.Rotate(rotated, "c1", time.Now()); err != nil {
			t.Fatal(err)
		}
		s.propose(store.Command{PutCluster: &cluster})
		within(t, "w2 is asked once more", func() bool { return renews(two) == 2 })
	})
}

func TestRenewalInterruptedByARestartIsRepeatedDuringCARotation(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := newSecured(t)
		oldIssuer := identity.IssuerOf(s.cluster.Authority)
		s.propose(store.Command{PutNode: &swarm.Node{ID: "m1", Role: swarm.RoleManager, Issuer: oldIssuer}})
		cluster, _ := s.store.View().Cluster()
		var err error
		if cluster.Authority, err = identity.Rotate(cluster.Authority, "c1", time.Now()); err != nil {
			t.Fatal(err)
		}
		s.propose(store.Command{PutCluster: &cluster})
		newIssuer := identity.IssuerOf(cluster.Authority)
		within(t, "the dispatcher sees the rotation", func() bool {
			s.dispatcher.mu.Lock()
			defer s.dispatcher.mu.Unlock()
			return s.dispatcher.settings.issuer == newIssuer
		})

		saved := &wire.Papers{Role: swarm.RoleManager, Issuer: newIssuer}
		agent, err := s.greet(wire.Held{}, wire.Hello{Node: "m1", Keyed: true, Papers: saved})
		if err != nil {
			t.Fatal(err)
		}
		within(t, "m1 is asked to renew", func() bool {
			agent.mu.Lock()
			defer agent.mu.Unlock()
			return agent.renews == 1
		})
	})
}

func TestABeatIsTakenFromTheManagerThatItNames(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := newSecured(t)
		beat := func(n *identity.Node, manager swarm.NodeID) error {
			client, err := wire.Dial(s.as(n).dial)
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			_, err = client.Beat(t.Context(), wire.Beat{Manager: manager, Full: true})
			return err
		}
		m2 := s.issue(t, "m2", swarm.RoleManager)
		if err := beat(m2, "m2"); err != nil {
			t.Error(err)
		}
		if err := beat(m2, "m3"); !contains(err, "its certificate is for another node") {
			t.Errorf("as m3, m2 was answered %v", err)
		}
		if err := beat(s.issue(t, "w1", swarm.RoleWorker), "m2"); !contains(err, "not a manager certificate") {
			t.Errorf("a worker was answered %v", err)
		}
	})
}
