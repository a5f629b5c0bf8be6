package feedback

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// removeWhilePending removes the source while the returned commit is rolling out.
func (h *harness) removeWhilePending() swarm.Revision {
	head := h.push(withStatus, "shop")
	h.report()
	h.propose(store.Command{RemoveSource: new(swarm.SourceID("infra"))})
	advance(settle)
	return head
}

func TestCommitOfARemovedSourceGetsItsFinalStatus(t *testing.T) {
	for outage, want := range map[time.Duration]string{0: healthy, time.Minute: healthy, 2 * removedRetryPeriod: pending} {
		run(t, func(t *testing.T, h *harness) {
			head := h.removeWhilePending()
			h.fail("HTTP", errInjected)
			h.finishRollout("shop", swarm.PhaseHealthy)
			index := h.Store.View().Index()
			advance(outage)
			h.fail("HTTP", nil)
			advance(2 * forgeBackoff)
			h.wantShown(head, want)
			equal(t, "log index", h.Store.View().Index(), index)
		})
	}
}

func TestUnrecordedCommitOfARemovedSourceIsCanceled(t *testing.T) {
	run(t, func(_ *testing.T, h *harness) {
		h.unrecorded = true
		h.wantShown(h.removeWhilePending(), "gitswarm error: the source was removed")
	})
}

func TestRemovedSourceDoesNotOverwriteItsSuccessor(t *testing.T) {
	run(t, func(_ *testing.T, h *harness) {
		again := h.source()
		again.ID = "again"
		head := h.removeWhilePending()
		h.propose(store.Command{PutSource: &again})
		h.moveHead(again.ID, head, store.AcceptStack{Name: "shop", Head: swarm.Rendered{Revision: head, Content: "new"}})
		h.finishRollout("shop", swarm.PhaseHealthy)
		h.wantShown(head, "gitswarm success: c-2: stack shop is healthy")
	})
}
