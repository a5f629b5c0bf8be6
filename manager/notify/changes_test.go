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
