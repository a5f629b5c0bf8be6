// Package peerconn connects two nodes that the leader has given the same ticket. Both listen and
// both dial, so it is enough if one can reach the other. A port is open only while a connection is
// expected. The package does not fall back to another transport.
package peerconn

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/security/identity"
	"github.com/gitswarm/gitswarm/swarm"
)

// DefaultPort is the TCP port to open in firewalls. If it is in use, a random one is used.
const DefaultPort = swarm.PeerPort

const (
	handshakeTimeout = 10 * time.Second
	maxHandshakes    = 64          // at once; further connections are closed
	silenceTimeout   = time.Minute // also ends a connection whose reader is blocked for so long
)

// ticketID names a ticket without revealing it. It is sent before the TLS handshake.
type ticketID [sha256.Size]byte

// A Listener accepts connections for all meetings of a node. The zero value is ready to use.
type Listener struct {
	mu       sync.Mutex
	listener net.Listener // nil unless there are meetings
	meetings map[ticketID]*Meeting
}

// A Meeting is one node's attempt to get a connection to another.
type Meeting struct {
	Port uint16 // where this node listens; 0 if it cannot

	id      ticketID
	ticket  string
	config  *tls.Config
	chooses bool
	ctx     context.Context // done when the meeting has ended
	end     context.CancelFunc
	conns   chan net.Conn
}

// Meet starts to accept connections from the holder of the same ticket, until ctx is done or Await
// returns. The TLS configuration must verify the other node as a client and as a server. Exactly
// one of the two nodes chooses which connection is used.
func (l *Listener) Meet(ctx context.Context, ticket string, config *tls.Config, chooses bool) *Meeting {
	m := &Meeting{id: sha256.Sum256([]byte(ticket)), ticket: ticket, config: config, chooses: chooses, conns: make(chan net.Conn)}
	m.ctx, m.end = context.WithCancel(ctx)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.listener == nil && l.listen() != nil {
		return m // it can still dial
	}
	l.meetings[m.id], m.Port = m, uint16(l.listener.Addr().(*net.TCPAddr).Port)
	context.AfterFunc(m.ctx, func() { l.forget(m) })
	return m
}

func (l *Listener) listen() error {
	listener, err := net.Listen("tcp", ":"+strconv.Itoa(DefaultPort))
	if err != nil {
		listener, err = net.Listen("tcp", ":0")
	}
	if err != nil {
		return err
	}
	l.listener, l.meetings = listener, make(map[ticketID]*Meeting)
	go l.accept(listener) // ends when forget closes the listener
	return nil
}

func (l *Listener) forget(m *Meeting) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if delete(l.meetings, m.id); len(l.meetings) == 0 && l.listener != nil {
		l.listener.Close()
		l.listener = nil
	}
}

func (l *Listener) accept(listener net.Listener) {
	handshakes := make(chan struct{}, maxHandshakes)
	for {
		conn, err := listener.Accept()
		if err != nil {
			return // the nodes can still connect in the other direction
		}
		select {
		case handshakes <- struct{}{}:
			go func() { // ends within handshakeTimeout, or with its meeting
				l.serve(conn)
				<-handshakes
			}()
		default:
			conn.Close()
		}
	}
}

func (l *Listener) serve(conn net.Conn) {
	_ = conn.SetDeadline(time.Now().Add(handshakeTimeout)) // a closed connection fails to read
	var id ticketID
	_, err := io.ReadFull(conn, id[:])
	l.mu.Lock()
	m := l.meetings[id]
	l.mu.Unlock()
	if err != nil || m == nil {
		conn.Close()
		return
	}
	m.offer(tls.Server(conn, m.config))
}

func (m *Meeting) dial(address string) {
	conn, err := new(net.Dialer).DialContext(m.ctx, "tcp", address)
	if err != nil {
		return // Await's caller decides when to give up
	}
	_ = conn.SetDeadline(time.Now().Add(handshakeTimeout)) // a broken connection fails the handshake
	_, _ = conn.Write(m.id[:])
	m.offer(tls.Client(conn, m.config))
}

// offer passes a connection to Await if it is authentic and, on the side that does not choose, was
// chosen.
func (m *Meeting) offer(conn *tls.Conn) {
	stop := context.AfterFunc(m.ctx, func() { conn.NetConn().Close() })
	err := m.authenticate(conn)
	if err == nil && !m.chooses {
		_, err = io.ReadFull(conn, make([]byte, 1))
	}
	if stop() && err == nil && conn.SetDeadline(time.Time{}) == nil {
		identity.LoseAfter(conn, silenceTimeout)
		select {
		case m.conns <- abortable{conn}:
			return
		case <-m.ctx.Done():
		}
	}
	conn.NetConn().Close()
}

// abortable is a TLS connection whose Close never waits for the peer.
type abortable struct{ *tls.Conn }

func (c abortable) Close() error { return c.NetConn().Close() }

// authenticate has both ends prove that they know the ticket. A proof is valid only for this TLS
// session (RFC 5705) and direction.
func (m *Meeting) authenticate(conn *tls.Conn) error {
	if err := conn.Handshake(); err != nil {
		return err
	}
	state := conn.ConnectionState()
	session, err := state.ExportKeyingMaterial("EXPERIMENTAL gitswarm ticket", nil, sha256.Size)
	if err != nil {
		return err
	}
	proof := func(chooses bool) []byte {
		mac := hmac.New(sha256.New, []byte(m.ticket))
		mac.Write(strconv.AppendBool(session, chooses))
		return mac.Sum(nil)
	}
	if _, err := conn.Write(proof(m.chooses)); err != nil {
		return err
	}
	theirs := make([]byte, sha256.Size)
	if _, err := io.ReadFull(conn, theirs); err != nil {
		return err
	}
	if !hmac.Equal(theirs, proof(!m.chooses)) {
		return errors.New("wrong ticket")
	}
	return nil
}

// Await dials the other node's addresses and returns the connection that both nodes agree on. It
// returns nil if there is none when giveUp is closed. The ticket cannot be used afterwards.
func (m *Meeting) Await(addresses []string, giveUp <-chan struct{}) net.Conn {
	defer m.end()
	for _, address := range addresses {
		go m.dial(address) // ends with the meeting
	}
	for {
		select {
		case conn := <-m.conns:
			if !m.chooses {
				return conn
			}
			if _, err := conn.Write([]byte{1}); err == nil {
				return conn
			}
			conn.Close()
		case <-giveUp:
			return nil
		case <-m.ctx.Done():
			return nil
		}
	}
}
