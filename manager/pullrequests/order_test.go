package pullrequests

import (
	"context"
	"testing"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestALateRequestDoesNotReplaceALaterCommit(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		older := h.commit("older", files{"shop/compose.yaml": webV2})
		h.commits[older.Commit()] = h.commits["older"]
		h.Supersedes = func(_ context.Context, _ swarm.Source, _ swarm.Credential, _, requested swarm.Revision) (bool, error) {
			return requested == older, nil
		}
		h.start("pr-1", 0)
		newer := h.stack("pr-1-shop").Head.Revision

		order := control.PreviewOrder{Name: "pr-1", Ref: older.Commit(), Source: "infra"}
		_, err := h.ApplyPreview(t.Context(), order, "ci")
		wantError(t, err, "[superseded]")
		equal(t, "revision after a late request", h.stack("pr-1-shop").Head.Revision, newer)

		order.Ref = "older"
		_, err = h.ApplyPreview(t.Context(), order, "ci")
		must(t, err)
		equal(t, "revision after a request for a branch", h.stack("pr-1-shop").Head.Revision, older)
	})
}
