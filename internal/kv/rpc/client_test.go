package rpc

import (
	"context"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/internal/kv"
	"github.com/gitswarm/gitswarm/nodeagent/agenttest"
)

// managers are three servers that respond with their name. A read with a Wait blocks at "m1".
type managers struct {
	leader   atomic.Value // string
	m1IsDown atomic.Bool  // its connections stay open, but drop everything
	writes   atomic.Int32
	waiting  atomic.Int32
}

type manager struct {
	*managers
	name string
}

func (m manager) Do(ctx context.Context, r kv.Request) (kv.Response, error) {
	leader, _ := m.leader.Load().(string)
	switch {
	case r.Method == kv.Status:
		return kv.Response{Cluster: &kv.Cluster{Leads: leader == m.name, Leader: leader}}, nil
	case leader != m.name && !r.AnyManager():
		return kv.Response{}, kv.Errorf(kv.NotLeader, "not the leader")
	case r.Writes():
		m.writes.Add(1)
	case r.Wait > 0 && m.name == "m1":
		m.waiting.Add(1)
		defer m.waiting.Add(-1)
		<-ctx.Done()
	}
	return kv.Response{Keys: []string{m.name}}, nil
}

type lossy struct {
	net.Conn
	down *atomic.Bool
}

func (c lossy) Write(p []byte) (int, error) {
	if c.down.Load() {
		return io.Discard.Write(p)
	}
	return c.Conn.Write(p)
}

func withManagers(t *testing.T, test func(*testing.T, *managers, *Client)) {
	synctest.Test(t, func(t *testing.T) {
		all, listeners := new(managers), map[string]*agenttest.Pipe{}
		all.leader.Store("m1")
		ctx, stop := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		for _, name := range []string{"m1", "m2", "m3"} {
			listener := agenttest.NewPipe()
			listeners[name] = listener
			wg.Go(func() { _ = Serve(ctx, listener, func(net.Conn) kv.Backend { return manager{all, name} }) })
		}
		client := NewClient(Config{
			Managers: func() []string { return []string{"m1", "m2"} }, // m3 is found through the others
			Dial: func(ctx context.Context, address string) (net.Conn, error) {
				conn, err := listeners[address].Dial(ctx)
				if address == "m1" {
					conn = lossy{conn, &all.m1IsDown}
				}
				return conn, err
			},
		})
		defer func() {
			client.Close()
			stop()
			wg.Wait()
		}()
		test(t, all, client)
	})
}

var (
	write = kv.Request{Method: kv.Txn, Ops: []kv.Op{{Verb: kv.OpSet, Key: "a"}}}
	watch = kv.Request{Method: kv.Get, Key: "a", Index: 1, Wait: time.Minute}
)

func wantServedBy(t *testing.T, c *Client, r kv.Request, name string) {
	t.Helper()
	if response, err := c.Do(t.Context(), r); err != nil || response.Keys[0] != name {
		t.Errorf("got %v, %v; want a response from %s", response.Keys, err, name)
	}
}

func TestAWriteWaitsOutAnElection(t *testing.T) {
	withManagers(t, func(t *testing.T, all *managers, c *Client) {
		wantServedBy(t, c, write, "m1")
		all.leader.Store("")
		time.AfterFunc(3*time.Second, func() { all.leader.Store("m3") })
		if wantServedBy(t, c, write, "m3"); all.writes.Load() != 2 {
			t.Errorf("2 writes were executed %d times", all.writes.Load())
		}
	})
}

func TestAWatchMovesOnFromASilentLeaderButAWriteIsNotRepeated(t *testing.T) {
	withManagers(t, func(t *testing.T, all *managers, c *Client) {
		var wg sync.WaitGroup
		wg.Go(func() { wantServedBy(t, c, watch, "m2") })
		time.Sleep(30 * time.Second)
		start := time.Now()
		all.m1IsDown.Store(true)
		all.leader.Store("m2")
		if _, err := c.Do(t.Context(), write); kv.CodeOf(err) != kv.Uncertain || all.writes.Load() != 0 {
			t.Errorf("the write returned %v and was executed %d times", err, all.writes.Load())
		}
		if wg.Wait(); time.Since(start) > 3*time.Second {
			t.Errorf("the watch moved after %v", time.Since(start))
		}
	})
}

func TestOnlyStaleReadsWorkWithoutALeader(t *testing.T) {
	withManagers(t, func(t *testing.T, all *managers, c *Client) {
		all.leader.Store("")
		all.m1IsDown.Store(true)
		wantServedBy(t, c, kv.Request{Method: kv.Get, Key: "a", Consistency: kv.Stale}, "m2")
		start := time.Now()
		if _, err := c.Do(t.Context(), watch); kv.CodeOf(err) != kv.Unavailable || time.Since(start) > kv.MinTTL {
			t.Errorf("got %v after %v", err, time.Since(start))
		}
	})
}

func TestCancelingAWatchEndsItOnTheManager(t *testing.T) {
	withManagers(t, func(t *testing.T, all *managers, c *Client) {
		ctx, cancel := context.WithCancel(t.Context())
		go func() { _, _ = c.Do(ctx, watch) }()
		synctest.Wait()
		before := all.waiting.Load()
		cancel()
		if synctest.Wait(); before != 1 || all.waiting.Load() != 0 {
			t.Errorf("%d watches before and %d after", before, all.waiting.Load())
		}
	})
}
