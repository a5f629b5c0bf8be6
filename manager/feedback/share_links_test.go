package feedback

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/manager/forge/forgetest"
	"github.com/gitswarm/gitswarm/swarm"
)

const shareLink = previewURL + "/login?token=0"

func (h *harness) wantNoShareLink() {
	h.t.Helper()
	lacks(h.t, "comment", h.comment("`gitswarm preview share pr-7`"), "token")
	equal(h.t, "link", h.forge.Target("a1", previewStatus).URL, previewURL)
}

// Gitea gets no links.
var onForgejo = strings.Replace(withPreviews, "gitea", "forgejo", 1)

func TestOnlyPrivateRepositoriesGetShareLinks(t *testing.T) {
	for _, visibility := range []string{"public", "internal"} {
		run(t, func(t *testing.T, h *harness) {
			h.forge.Kind = "forgejo"
			h.forge.SetVisibility(visibility)
			h.startReview(onForgejo)
			h.wantNoShareLink()
			h.wantCalls("Link")
		})
	}
}

func TestShareLinksAreRevokedWhenTheRepositoryBecomesPublic(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.forge.Kind = "forgejo"
		h.forge.SetVisibility("private")
		stop := h.startReview(onForgejo)
		advance(2 * listInterval)
		h.wantComment(7, 0, "["+previewURL+"]("+shareLink+")")
		equal(t, "link", h.forge.Target("a1", previewStatus).URL, shareLink)
		stop()
		h.forge.SetVisibility("public")
		h.review()
		advance(2 * listInterval)
		h.wantCalls("Link revoke", "Link revoke pr-7")
		h.wantNoShareLink()
	})
}

func TestLinkIsRevokedEvenIfItsPostSeemedToFail(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.forge.Kind = "forgejo"
		h.forge.SetVisibility("private")
		h.forge.Lose(2)
		h.startReview(onForgejo)
		h.forge.SetVisibility("public")
		h.webhook()
		h.wantCalls("Link revoke", "Link revoke pr-7")
	})
}

func TestUnknownVisibilityNeitherPostsNorRevokesLinks(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.forge.Kind = "forgejo"
		h.forge.SetVisibility("private")
		h.startReview(onForgejo)
		h.fail("HTTP GET\n", errInjected)
		h.webhook()
		h.finishPreview(swarm.PhaseHealthy)
		h.wantNoShareLink()
		h.wantCalls("Link revoke")
		contains(t, "recorded error", h.source().Unreviewed, "visibility")
	})
}

func TestClosingRevokesTheLinkOfAPreviewThatStays(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.forge.Kind = "forgejo"
		h.forge.SetVisibility("private")
		h.startReview(strings.Replace(withComments, "gitea", "forgejo", 1))
		h.applyFromCI("a1")
		h.update(forgetest.Pull{Number: 7, Commit: "a1", Closed: true})
		h.wantCalls("Link revoke", "Link revoke pr-7")
	})
}
