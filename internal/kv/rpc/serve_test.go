package rpc

import (
	"context"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/internal/kv"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/nodeagent/agenttest"
)

// slowBackend takes as long as a request asks it to wait.
type slowBackend struct{}

func (slowBackend) Do(ctx context.Context, r kv.Request) (kv.Response, error) {
	return kv.Response{}, sleep.For(ctx, r.Wait)
}

func TestAServerThatStopsLeavesNoWriteUncertain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		listener := agenttest.NewPipe()
		ctx, stop := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		wg.Go(func() { _ = Serve(ctx, listener, func(net.Conn) kv.Backend { return slowBackend{} }) })
		raw, err := listener.Dial(ctx)
		if err != nil {
			t.Fatal(err)
		}
		c, slowWrite, start := newConn(raw), write, time.Now()
		slowWrite.Wait = drainTimeout / 2
		wg.Go(func() { c.run(t.Context()) })
		wg.Go(func() { _, _ = c.Do(t.Context(), watch) })
		wg.Go(func() {
			if _, err := c.Do(t.Context(), slowWrite); err != nil {
				t.Errorf("the write in progress failed: %v", err)
			}
		})
		synctest.Wait()
		stop()
		synctest.Wait()
		if _, err := c.Do(t.Context(), write); kv.CodeOf(err) != kv.NotLeader {
			t.Errorf("a later write returned %v; want it to be retried elsewhere", err)
		}
		if wg.Wait(); time.Since(start) != slowWrite.Wait {
			t.Errorf("the server stopped after %v; want it to wait only for the write", time.Since(start))
		}
	})
}
