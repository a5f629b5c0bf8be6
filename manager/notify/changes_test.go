package notify

import (
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestAlertsNameTheChangeAndWhoAskedForIt(t *testing.T) {
	withLeader(t, &fakeWebhook{}, func(l *leader) {
		head := swarm.Rendered{Revision: swarm.NewRevision("main", "a1"), Content: "sha256:a1", Author: "Ana"}
		deploy := func(command store.Command, phase swarm.Phase, want ...string) {
			l.do(l.Store.Recorded(command))
			record, _ := l.Store.View().Stack("shop")
			rollout := swarm.Rollout{ID: record.Rollout.ID + 1, To: head, Phase: phase, Began: l.Store.Now()}
			decision := swarm.Decision{Stack: "shop", Version: record.Version, Rollout: &rollout}
			l.do(store.Command{Decide: &store.Decide{Decision: decision}})
			l.advance(time.Minute)
			calls := l.hook.calls()
			for _, text := range want {
				if body := calls[len(calls)-1].body; !strings.Contains(body, text) {
					l.Errorf("got %s, want it to contain %s", body, text)
				}
			}
		}
		accept := &store.AcceptStacks{
			Source: "apps", Status: swarm.SourceStatus{Head: head.Revision}, Stacks: []store.AcceptStack{{Name: "shop", Head: head}},
		}
		deploy(store.Command{AcceptStacks: accept, Change: &changelog.Request{Author: "Ana"}}, swarm.PhaseFailed,
			"failed: main@a1 by Ana (c-1)", `"change":"c-1","actor":"Ana"`)
		deploy(store.Command{By: "ben", Operate: &store.Operate{Stack: "shop", Retry: true}}, swarm.PhaseHealthy,
			"main@a1 (c-2, retry by ben)", `"author":"Ana"`, `"change":"c-2","actor":"ben"`)
	})
}

// push records a commit to shop, whose rollouts end in the given phases. All but the first are automatic retries.
func (l *leader) push(hash string, phases ...swarm.Phase) {
	head := swarm.Rendered{Revision: swarm.NewRevision("main", hash), Content: swarm.Digest("sha256:" + hash)}
	l.do(store.Command{Change: &changelog.Request{Author: "Ana"}, AcceptStacks: &store.AcceptStacks{
		Source: "apps", Status: swarm.SourceStatus{Head: head.Revision}, Stacks: []store.AcceptStack{{Name: "shop", Head: head}},
	}})
	for _, phase := range phases {
		record, _ := l.Store.View().Stack("shop")
		rollout := swarm.Rollout{ID: record.Rollout.ID + 1, To: head, Phase: phase, Began: l.Store.Now()}
		l.do(store.Command{Decide: &store.Decide{Decision: swarm.Decision{Stack: "shop", Version: record.Version, Rollout: &rollout}}})
	}
}

func TestEachFailedChangeAlertsOnce(t *testing.T) {
	refuse := func(l *leader) {
		l.do(store.Command{Change: &changelog.Request{}, SawSource: &store.SawSource{Source: "apps", Status: swarm.SourceStatus{
			Refused: []swarm.Revision{"main@sha1:a1"}, RefusedReason: "unsigned", Problem: "unsigned", Since: l.Store.Now(),
		}}})
	}
	suspend := func(l *leader, why string) {
		l.do(store.Command{Operate: &store.Operate{Stack: "shop", Suspend: &why}})
	}
	for name, test := range map[string]struct {
		run  func(*leader)
		want string
	}{
		"lasting": {func(l *leader) { l.push("a1", swarm.PhaseFailed) }, "failed shop"},
		"replaced at once": {func(l *leader) {
			l.push("a1", swarm.PhaseFailed)
			l.push("b2", swarm.PhaseRolledBack)
			l.push("c3", swarm.PhaseHealthy)
		}, "failed shop, rolled-back shop, healthy shop"},
		"retried automatically": {func(l *leader) {
			l.push("a1", swarm.PhaseFailed, swarm.PhaseFailed, swarm.PhaseHealthy)
		}, "failed shop, healthy shop"},
		"hidden by a suspension": {func(l *leader) {
			l.push("a1", swarm.PhaseFailed)
			suspend(l, "freeze")
			l.advance(time.Minute)
			suspend(l, "")
		}, "failed shop"},
		"refused as a whole":   {refuse, "unreadable apps"},
		"refused and replaced": {func(l *leader) { refuse(l); l.push("b2", swarm.PhaseHealthy) }, "refused apps, healthy shop"},
		"before the first receiver": {func(l *leader) {
			l.do(store.Command{DropReceiver: new("ops")})
			l.push("a1", swarm.PhaseFailed)
			l.push("b2", swarm.PhaseHealthy)
			l.subscribe(swarm.Receiver{Name: "ops"})
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			withLeader(t, &fakeWebhook{}, func(l *leader) {
				test.run(l)
				l.advance(time.Minute)
				l.stop()
				l.stop = lead(l.T, l.Notifier)
				l.advance(6 * time.Minute)
				l.want("alerts", l.received("ops"), test.want)
			})
		})
	}
}
