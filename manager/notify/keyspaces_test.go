package notify

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// Writes to the key-value store do not wake the notifier, so nothing in this test changes the store.
func TestKeyspaceNearALimitAlertsOnceAndRecovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var usage atomic.Value
		usage.Store([]status.Keyspace(nil))
		l := &leader{T: t, hook: &fakeWebhook{}}
		l.Notifier = New(Config{
			Store: newStore(t), Client: l.hook, Log: slog.New(slog.DiscardHandler),
			Keyspaces: func() []status.Keyspace { return usage.Load().([]status.Keyspace) },
		})
		l.do(store.Command{PutSource: &swarm.Source{ID: "apps", URL: "/stacks.git"}})
		head := swarm.Rendered{Revision: "main@sha1:3f2c91a", Content: "sha256:shop"}
		l.do(store.Command{AcceptStacks: &store.AcceptStacks{Source: "apps", Stacks: []store.AcceptStack{{Name: "shop", Head: head}}}})
		l.subscribe(swarm.Receiver{Name: "ops"})
		stack := &swarm.Stack{Services: []swarm.Service{{Name: "db", Task: swarm.TaskSpec{KV: true}}}}
		ctx, cancel := context.WithCancel(t.Context())
		defer synctest.Wait()
		defer cancel()
		go l.LeadWith(ctx, func(context.Context, swarm.Digest) (*swarm.Stack, error) { return stack, nil }) //nolint:errcheck // it returns nil
		l.advance(time.Minute)

		var rejected time.Time
		for i, step := range []struct {
			mebibytes, sessions int
			reject              bool
			want                string
		}{
			{mebibytes: 89},
			{mebibytes: 90, want: "stack shop: its keys use 90% of the size limit"},
			{mebibytes: 85},
			{mebibytes: 95},
			{mebibytes: 79, want: "the keys of stack shop are well below the size limit again"},
			{sessions: 9, want: "run: gitswarm cluster set --kv-sessions 20"},
			{sessions: 9, reject: true, want: "stack shop: the key-value store rejected requests"},
			{sessions: 9},
			{sessions: 9, want: "key-value requests of stack shop are no longer rejected"},
		} {
			if step.reject {
				rejected = l.Store.Now()
			}
			usage.Store([]status.Keyspace{{
				Stack: "shop", Deployed: true, Size: int64(step.mebibytes) << 20, Sessions: step.sessions, LastRejected: rejected, LastReason: "key private",
				Limits: status.KeyspaceLimits{TotalSize: 100 << 20, Sessions: 10},
			}})
			before, got := len(l.hook.calls()), ""
			l.advance(4 * time.Minute)
			for _, call := range l.hook.calls()[before:] {
				got += call.body
			}
			if !strings.Contains(got, step.want) || step.want == "" && got != "" || strings.Contains(got, "private") {
				t.Errorf("step %d: got %q, want %q", i, got, step.want)
			}
		}
	})
}
