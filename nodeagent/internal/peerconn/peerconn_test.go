package peerconn

import (
	"errors"
	"io"
	"net"
	"strconv"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/security/identity"
	"github.com/gitswarm/gitswarm/swarm"
)

// newCluster returns a function that issues worker certificates.
func newCluster(t *testing.T) func(swarm.NodeID) *identity.Node {
	authority, err := identity.NewAuthority("cluster", time.Now())
	return func(id swarm.NodeID) *identity.Node {
		key, csr, keyErr := identity.NewRequest()
		chain, issueErr := identity.Issue(authority, csr, identity.Peer{Node: id, Role: swarm.RoleWorker, Cluster: "cluster"}, 0, time.Now())
		node, createErr := identity.Create(t.TempDir(), key, chain, authority.Trust)
		if err := errors.Join(err, keyErr, issueErr, createErr); err != nil {
			t.Fatal(err)
		}
		return node
	}
}

func address(m *Meeting) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(int(m.Port))) }

func TestNodesAgreeOnOneConnectionWhoeverCanDial(t *testing.T) {
	issue := newCluster(t)
	a, b := issue("a"), issue("b")
	for _, dials := range [][2]bool{{true, true}, {true, false}, {false, true}} {
		meetings := []*Meeting{
			new(Listener).Meet(t.Context(), "ticket", a.Direct("b"), true),
			new(Listener).Meet(t.Context(), "ticket", b.Direct("a"), false),
		}
		heard := make(chan error)
		for i, m := range meetings {
			var addresses []string
			if dials[i] {
				addresses = []string{address(meetings[1-i]), address(meetings[1-i])}
			}
			go func() {
				conn := m.Await(addresses, nil)
				defer conn.Close()
				_, err := conn.Write([]byte("x"))
				if err == nil {
					_, err = io.ReadFull(conn, make([]byte, 1))
				}
				heard <- err
			}()
		}
		if err := errors.Join(<-heard, <-heard); err != nil {
			t.Errorf("dialing %v: %v", dials, err)
		}
	}
}

func TestAConnectionNeedsTheRightNodeAndTheTicket(t *testing.T) {
	issue := newCluster(t)
	a, b := issue("a"), issue("b")
	for name, c := range map[string]struct {
		node   *identity.Node
		ticket string
	}{
		"another node":    {issue("c"), "ticket"},
		"another cluster": {newCluster(t)("b"), "ticket"},
		"another ticket":  {b, "guess"},
	} {
		for _, otherDials := range []bool{true, false} {
			right := new(Listener).Meet(t.Context(), "ticket", a.Direct("b"), true)
			config := c.node.Direct("a")
			config.VerifyConnection = nil
			listener := new(Listener)
			other := listener.Meet(t.Context(), c.ticket, config, false)
			listener.mu.Lock()
			other.id, listener.meetings[right.id] = right.id, other // the ID is not secret
			listener.mu.Unlock()

			ended := make(chan struct{})
			go func() { // dial returns at once if the connection is refused
				defer close(ended)
				if otherDials {
					other.dial(address(right))
				} else {
					right.dial(address(other))
				}
			}()
			if conn := right.Await(nil, ended); conn != nil {
				t.Errorf("%s was accepted", name)
				conn.Close()
			}
			other.end()
		}
	}
}

func TestThePortClosesAfterTheLastMeeting(t *testing.T) {
	node, listener, giveUp := newCluster(t)("a"), new(Listener), make(chan struct{})
	close(giveUp)
	first, second := listener.Meet(t.Context(), "1", node.Direct("b"), true), listener.Meet(t.Context(), "2", node.Direct("c"), true)
	if first.Port == 0 || first.Port != second.Port {
		t.Fatalf("ports: %d and %d", first.Port, second.Port)
	}
	first.Await(nil, giveUp)
	second.Await(nil, giveUp)
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(time.Millisecond) {
		conn, err := net.Dial("tcp", address(first))
		if err != nil {
			return
		}
		if conn.Close(); time.Now().After(deadline) {
			t.Fatal("the port is still open")
		}
	}
}
