package feedback

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/manager/forge/forgetest"
	"github.com/gitswarm/gitswarm/swarm"
)

func withFilter(conditions string) string {
	return strings.Replace(withPreviews, "preview: true", "preview: true, filter: ["+conditions+"]", 1)
}

func TestPreviewFollowsTheFilter(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.startReview(withFilter("-draft, -bot, label:preview"))
		h.comment("No preview is needed, because it lacks the label `preview`.")
		h.update(forgetest.Pull{Number: 8, Commit: "b1", Labels: "preview", Author: "renovate-bot"})
		h.wantPreviewStatuses("b1", "success pr-8: not needed, because a bot opened it")
		h.wantCalls("Preview")

		h.update(forgetest.Pull{Number: 7, Commit: "a1", Labels: "preview"})
		h.wantCalls("Preview", "Preview apply infra pr-7 a1")
		h.update(forgetest.Pull{Number: 7, Commit: "a1", Labels: "preview", Draft: true})
		h.wantCalls("Preview", "Preview end infra pr-7")
		lacks(t, "comment", h.comment("it is a draft"), previewURL)
		h.wantPreviewStatuses("a1", "success pr-7: not needed", starting, "success pr-7: not needed, because it is a draft")
		h.update(forgetest.Pull{Number: 7, Commit: "a1", Labels: "preview"})
		h.wantCalls("Preview", "Preview apply infra pr-7 a1")
	})
}

func TestFilterLeavesAPreviewThatAUserStarted(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.startReview(withFilter("label:preview"))
		h.applyFromCI("a1")
		h.finishPreview(swarm.PhaseHealthy)
		h.wantCalls("Preview")
		h.comment("is running")
	})
}

func TestDraftsAndBotsGetPreviewsWithoutAFilter(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.push(withPreviews)
		h.review()
		h.update(forgetest.Pull{Number: 7, Commit: "a1", Draft: true, Author: "renovate-bot"})
		h.wantCalls("Preview", "Preview apply infra pr-7 a1")
	})
}
