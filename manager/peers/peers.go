// Package peers calls other managers, and answers them: raft's connections, entries of the
// log for the leader, heartbeats, blobs, and streams of each other's agents. It keeps one
// connection to each manager and decides nothing. Certificates were checked before.
package peers

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"

	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/blobs"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

var (
	_ store.Peers = (*Peers)(nil)
	_ blobs.Peer  = content{}
)

// Dial connects to the manager at an address. The connection proves both ends.
type Dial func(ctx context.Context, address string) (net.Conn, error)

// Config is what Peers are made of.
type Config struct {
	Raft     net.Listener // required: raft's connections, of managers alone
	DialRaft Dial         // required
	DialWire Dial         // required
}

// Peers reaches other managers. It is safe for concurrent use.
type Peers struct {
	config Config

	heard wire.Discovered // managers that announced themselves on this machine's network

	mu      sync.Mutex
	clients map[string]*wire.Client // by address; nil after Close
}

// New returns peers that are not connected yet.
func New(config Config) *Peers { return &Peers{config: config, clients: make(map[string]*wire.Client)} }

// Close ends all connections except Raft's. Later calls fail instead of connecting again.
func (p *Peers) Close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	var errs []error
	for _, client := range p.clients {
		errs = append(errs, client.Close())
	}
	p.clients = nil
	return errors.Join(errs...)
}

// Listener accepts raft's connections.
func (p *Peers) Listener() net.Listener { return p.config.Raft }

// Dial opens a connection for raft.
func (p *Peers) Dial(ctx context.Context, address string) (net.Conn, error) {
	return p.config.DialRaft(ctx, address)
}

func (p *Peers) client(address string) (*wire.Client, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.clients == nil {
		return nil, fmt.Errorf("connect to manager %s: %w", address, net.ErrClosed)
	}
	if client := p.clients[address]; client != nil {
		return client, nil
	}
	client, err := wire.Dial(func(ctx context.Context) (net.Conn, error) { return p.config.DialWire(ctx, address) })
	if err != nil {
		return nil, err
	}
	p.clients[address] = client
	return client, nil
}

// Forward puts an entry into the log through the manager at address, see
// store.Peers.
func (p *Peers) Forward(ctx context.Context, address string, entry []byte) (uint64, error) {
	client, err := p.client(address)
	if err != nil {
		return 0, err
	}
	reply, err := client.Propose(ctx, entry)
	if errors.Is(err, wire.ErrUnreached) {
		return 0, fmt.Errorf("%w: %w", store.ErrNotLeader, err)
	}
	if err != nil {
		return 0, err
	}
	return reply.Index, refusal(reply)
}

// ReadIndex asks the manager at address where the log is, see store.Peers.
func (p *Peers) ReadIndex(ctx context.Context, address string) (uint64, error) {
	client, err := p.client(address)
	if err != nil {
		return 0, err
	}
	reply, err := client.ReadIndex(ctx)
	if err != nil {
		return 0, err
	}
	return reply.Index, refusal(reply)
}

// Beat tells the manager at address of this manager's agents.
func (p *Peers) Beat(ctx context.Context, address string, beat wire.Beat) (wire.BeatReply, error) {
	client, err := p.client(address)
	if err != nil {
		return wire.BeatReply{}, err
	}
	return client.Beat(ctx, beat)
}

// GrantLeases forwards an agent's lease request to the leader at address.
func (p *Peers) GrantLeases(ctx context.Context, address string, request wire.LeaseRequest) (wire.LeaseResponse, error) {
	client, err := p.client(address)
	if err != nil {
		return wire.LeaseResponse{}, err
	}
	return client.GrantLeases(ctx, request)
}

// Relay opens a stream through the manager at address, until ctx ends.
func (p *Peers) Relay(ctx context.Context, address string) (wire.Relayed, error) {
	client, err := p.client(address)
	if err != nil {
		return nil, err
	}
	return client.Relay(ctx)
}

// Fill has the manager at address get all content that the state names. It
// returns how much came, and what that manager lacks still; one whose build is
// too old to be asked completes itself, within the hour.
func (p *Peers) Fill(ctx context.Context, address string) (came int, missing []swarm.Digest, err error) {
	client, err := p.client(address)
	if err != nil {
		return 0, nil, err
	}
	filled, err := client.Fill(ctx)
	if errors.Is(err, wire.ErrUnknown) {
		return 0, nil, nil
	}
	return filled.Came, filled.Missing, err
}

// Blobs returns what the voters of state other than node keep, as blobs.Config
// asks for it.
func (p *Peers) Blobs(node swarm.NodeID, state *store.Store) []blobs.Peer {
	var others []blobs.Peer
	for _, member := range state.Members() {
		if member.Voter && member.Node != node && member.Incarnation != "" { // an earlier build may have listed one that went on alone without an address
			others = append(others, content{peers: p, address: member.Address, incarnation: member.Incarnation})
		}
	}
	return others
}

// content is what one manager keeps. One that was wiped keeps other content.
type content struct {
	peers       *Peers
	address     string
	incarnation string
}

// Take gives the manager content.
func (c content) Take(ctx context.Context, digest swarm.Digest, from io.Reader) error {
	client, err := c.peers.client(c.address)
	if err != nil {
		return err
	}
	return client.PutBlob(ctx, digest, from)
}

// Give fetches content from the manager.
func (c content) Give(ctx context.Context, digest swarm.Digest, to io.Writer) error {
	client, err := c.peers.client(c.address)
	if err != nil {
		return err
	}
	return client.GetBlob(ctx, digest, to)
}
