package nodeagent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	describeEvery   = 10 * time.Second
	describeSpacing = 2 * time.Second       // a manager ends the session of an agent that describes its node twice within 1 s
	leastHeartbeat  = 20 * time.Millisecond // whatever a manager asks for
	silenceLooks    = 10                    // in the time that a manager may say nothing
)

// session talks to the manager at address until the connection or ctx ends. It
// reports whether the manager let the agent in, which it must within patience.
func (a *Agent) session(ctx context.Context, address string, patience time.Duration) (welcomed bool, err error) {
	client, err := wire.Dial(func(ctx context.Context) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, dialPatience)
		defer cancel()
		conn, err := a.config.Dial(ctx, address)
		if err == nil {
			a.managers.recordLocalAddr(conn)
		}
		return conn, err
	})
	if err != nil {
		return false, err
	}
	defer client.Close() //nolint:errcheck // nothing can be done about it
	late := time.AfterFunc(patience, func() { _ = client.Close() })
	defer late.Stop()

	group, ctx := errgroup.WithContext(ctx)
	stream, err := client.Session(ctx)
	if err != nil {
		return false, err
	}
	description := a.describe()
	welcome, err := a.greet(stream, description)
	if err != nil {
		return false, err
	}
	a.link.leaderLevel.Store(int64(client.LeaderLevel(ctx, welcome)))
	if a.reportedLevel(description.Level) != description.Level {
		poke(a.rekey) // describe the node again at once
	}
	if !late.Stop() {
		return false, errors.New("timed out waiting for the manager's welcome")
	}
	if err := a.managers.meet(welcome); err != nil {
		return false, err
	}
	defer a.managers.markDisconnected()

	a.link.up(client, welcome.Session)
	defer a.link.down()
	lasts := probationPeriod(welcome.Heartbeat)
	a.identity.setProbationEnd(time.Now().Add(lasts))
	defer a.identity.setProbationEnd(time.Time{})
	a.outbox.repeat()
	heard, awake := make(chan struct{}, 1), make(chan struct{}, 1)
	heartbeats := make(chan time.Duration, 1)
	heartbeats <- welcome.Heartbeat
	group.Go(func() error { return a.speak(ctx, stream, heartbeats, awake, description) })
	group.Go(func() error { return a.hear(ctx, stream, client, func() { poke(heard); poke(awake) }, heartbeats) })
	group.Go(func() error { return a.awaitProbation(ctx, lasts) })
	group.Go(func() error { return endOfSilence(ctx, welcome.Silence, heard) })
	return true, group.Wait()
}

// endOfSilence returns once nothing was heard for the time of silence. It counts timer intervals
// instead of time, so that a stall of this process does not count against the manager. The first
// ones are a single wait, which the manager's regular messages always interrupt.
func endOfSilence(ctx context.Context, silence time.Duration, heard <-chan struct{}) error {
	if silence <= 0 {
		return nil
	}
	interval := max(silence, leastHeartbeat) / silenceLooks
	for quiet := 0; quiet < silenceLooks; {
		intervals := max(silenceLooks*3/5-quiet, 1)
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-heard:
			quiet = 0
		case <-time.After(time.Duration(intervals) * interval):
			quiet += intervals
		}
	}
	return fmt.Errorf("no message from the manager for %s", silence)
}

// greet says hello and waits for the welcome.
func (a *Agent) greet(stream wire.Stream[wire.FromAgent, wire.FromManager], description swarm.NodeDescription) (wire.Welcome, error) {
	a.mu.Lock()
	hello := wire.Hello{Node: a.config.Node, Description: description, Index: a.held.Index, Hash: a.held.Hash, Papers: a.papers(), Keyed: true}
	a.mu.Unlock()
	hello.Interrupted, hello.Restarted = a.outbox.interrupted(), !a.managers.met.Load()
	if err := stream.Send(&wire.FromAgent{Hello: &hello}); err != nil && !errors.Is(err, io.EOF) { // EOF: it was refused, and Recv says why
		return wire.Welcome{}, fmt.Errorf("send hello: %w", err)
	}

	m, err := stream.Recv()
	if err != nil {
		return wire.Welcome{}, fmt.Errorf("wait for welcome: %w", err)
	}
	if m.Welcome == nil {
		return wire.Welcome{}, errors.New("wait for welcome: unexpected first message from the manager")
	}
	return *m.Welcome, nil
}

// speak sends what there is to say, at once, and something at each heartbeat,
// of which the last that was told counts. While it is awake for a message from the manager, it sends
// a heartbeat that is due soon, which saves waking up for that.
func (a *Agent) speak(ctx context.Context, stream wire.Stream[wire.FromAgent, wire.FromManager], heartbeats <-chan time.Duration, awake <-chan struct{}, was swarm.NodeDescription) error {
	interval, sent := max(<-heartbeats, leastHeartbeat), time.Now()
	beat := time.NewTicker(interval)
	defer beat.Stop()
	describe := time.NewTimer(describeEvery)
	defer describe.Stop()
	var described time.Time
	for {
		for !a.owesFindings(was) {
			m, some := a.outbox.take()
			if !some {
				break
			}
			if err := stream.Send(&m); err != nil {
				return fmt.Errorf("send to manager: %w", err)
			}
		}

		var m *wire.FromAgent
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-a.outbox.news:
		case heartbeat := <-heartbeats:
			interval = max(heartbeat, leastHeartbeat)
			beat.Reset(interval)
		case <-awake:
			if time.Since(sent) > interval/2 {
				m, sent = &wire.FromAgent{}, time.Now()
				beat.Reset(interval)
			}
		case sent = <-beat.C:
			m = &wire.FromAgent{}
		case <-a.stopping:
			m = a.redescribe(&was)
		case <-a.rekey:
			describe.Reset(time.Until(described.Add(describeSpacing)))
		case <-describe.C:
			describe.Reset(sleep.Aligned(describeEvery))
			if m = a.redescribe(&was); m != nil {
				described = time.Now()
			}
		}
		if m != nil {
			if err := stream.Send(m); err != nil {
				return fmt.Errorf("send to manager: %w", err)
			}
		}
	}
}

// redescribe says what the node is, if that has changed or the managers have
// other keys of it: they keep none while one of them has a build without these.
func (a *Agent) redescribe(was *swarm.NodeDescription) *wire.FromAgent {
	now := a.describe()
	now.Level = a.reportedLevel(now.Level)
	if reflect.DeepEqual(now, *was) && !a.misses(now.Keys) && !a.lacksStamps() {
		return nil
	}
	*was = now
	return &wire.FromAgent{Describe: &now}
}

// misses reports whether the managers list this node with other keys. One whose
// build knows of none lists no conduit either.
func (a *Agent) misses(keys []swarm.NodeKey) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.ContainsFunc(a.held.Assignment.Nodes, func(n swarm.AssignedNode) bool {
		return n.ID == a.config.Node && n.Conduit != 0 && !slices.Equal(n.Keys, keys)
	})
}

// hear takes deltas, opens streams and heeds notices, until the session ends.
func (a *Agent) hear(ctx context.Context, stream wire.Stream[wire.FromAgent, wire.FromManager], client *wire.Client, heard func(), heartbeats chan time.Duration) error {
	var open sync.WaitGroup
	defer open.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	room := make(chan struct{}, maxAttached)

	for {
		m, err := stream.Recv()
		if err != nil {
			return fmt.Errorf("receive from manager: %w", err)
		}
		heard()
		a.link.clock.observe(m.Clock, time.Now())
		if m.Delta != nil {
			err := a.take(*m.Delta)
			if errors.Is(err, wire.ErrMisfit) {
				a.log.Warn("delta does not apply to the last assignment; requesting the full assignment", "err", err)
				a.outbox.askResend()
			} else if err != nil {
				return err
			}
		}
		if m.Open != nil {
			open.Go(func() { a.attach(ctx, client, *m.Open, room) })
		}
		if m.Renew {
			poke(a.renew)
		}
		if m.Heartbeat > 0 {
			select {
			case <-heartbeats: // it was not heeded yet, and is void
			default:
			}
			heartbeats <- m.Heartbeat
		}
		if err := a.managers.learn(m.Managers); err != nil {
			a.log.Error("failed to save manager addresses", "err", err)
		}
	}
}

// link is the agent's way to a manager, for whoever needs one.
type link struct {
	leaderLevel atomic.Int64 // as of the last welcome
	clock       clockOffset

	mu      sync.Mutex
	client  *wire.Client
	session string
	changed chan struct{}
}

func newLink() *link { return &link{changed: make(chan struct{})} }

func (l *link) up(client *wire.Client, session string) { l.set(client, session) }
func (l *link) down()                                  { l.set(nil, "") }

func (l *link) connected() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.client != nil
}

func (l *link) set(client *wire.Client, session string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.client, l.session = client, session
	close(l.changed)
	l.changed = make(chan struct{})
}

// use waits for a manager and calls f with it. Where a connection was lost it calls f
// again: with the next manager, or after a second with the same one, which may have
// lost its own to another manager.
func (l *link) use(ctx context.Context, f func(client *wire.Client, session string) error) error {
	for {
		l.mu.Lock()
		client, session, changed := l.client, l.session, l.changed
		l.mu.Unlock()
		if client != nil {
			err := f(client, session)
			if err == nil || !wire.Lost(err) || ctx.Err() != nil {
				return err
			}
		}
		var again <-chan time.Time
		if client != nil {
			again = time.After(retryAfter)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		case <-again:
		}
	}
}

// blob returns content by digest: from disk, or from a manager as soon as
// there is one. Content that may be kept is kept.
func (a *Agent) blob(ctx context.Context, digest swarm.Digest, keep bool) ([]byte, error) {
	if data, ok := a.keep.blob(digest); ok && keep {
		return data, nil
	}
	fetched := a.flight.DoChan(string(digest), func() (any, error) {
		var data []byte
		err := a.link.use(a.life, func(client *wire.Client, session string) (err error) {
			data, err = client.Blob(a.life, session, digest)
			return err
		})
		if err == nil && keep {
			if err := a.keep.saveBlob(digest, data); err != nil {
				a.log.Error("failed to cache config or file; retrying", "err", err)
				a.unsaved.add(digest, data)
				poke(a.tidy)
			}
		}
		return data, err
	})
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case result := <-fetched:
		data, _ := result.Val.([]byte)
		return data, result.Err
	}
}
