package notify

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestBackupThatNeverStartsAlertsOnceWithoutAnyChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &leader{T: t, hook: &fakeWebhook{}}
		l.Notifier = New(Config{Store: newStore(t), Client: l.hook, Log: slog.New(slog.DiscardHandler)})
		l.do(store.Command{PutSource: &swarm.Source{ID: "apps", URL: "/stacks.git"}})
		head := swarm.Rendered{Content: "sha256:shop"}
		l.do(store.Command{AcceptStacks: &store.AcceptStacks{Source: "apps", Stacks: []store.AcceptStack{{Name: "shop", Head: head}}}})
		record, _ := l.Store.View().Stack("shop")
		rollout := swarm.Rollout{ID: 1, To: head, Phase: swarm.PhaseHealthy, Began: l.Store.Now(), Over: l.Store.Now()}
		l.do(store.Command{Decide: &store.Decide{Decision: swarm.Decision{Stack: "shop", Version: record.Version, Rollout: &rollout, Healthy: &head}}})
		l.subscribe(swarm.Receiver{Name: "ops"})

		stack := &swarm.Stack{Services: []swarm.Service{{Name: "db", Backup: &swarm.BackupPolicy{Volume: "data", Type: swarm.Postgres, Schedule: "@hourly"}}}}
		ctx, cancel := context.WithCancel(t.Context())
		defer synctest.Wait()
		defer cancel()
		go l.LeadWith(ctx, func(context.Context, swarm.Digest) (*swarm.Stack, error) { return stack, nil }) //nolint:errcheck // it returns nil

		l.advance(29 * time.Minute)
		l.want("messages within the grace period", l.received("ops"), "")
		l.advance(3 * time.Hour)
		l.want("messages", l.received("ops"), "backup-overdue shop")
	})
}
