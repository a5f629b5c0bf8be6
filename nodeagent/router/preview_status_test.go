package router

import (
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/swarm"
)

// newUndeployedPreview returns a router with a preview that has no replica, and a function that sets
// its phase. A request that waited for a replica would time out.
func newUndeployedPreview(t *testing.T) (h *harness, setPhase func(previewenv.Phase)) {
	h, set := newPreviewHarness(t)
	route := &h.table.Routes[0].Route
	route.QueueTimeout, route.ErrorPage.Page = time.Hour, "sha256:1"
	route.Steps = append(route.Steps, swarm.RouteStep{Headers: &swarm.HeadersStep{Response: map[string]string{"Cache-Control": "max-age=60"}}})
	h.table.Pages = []Page{{Digest: "sha256:1", HTML: []byte("the application's error page")}}
	return h, func(phase previewenv.Phase) {
		h.table.Previews = []swarm.AssignedPreview{{
			Stack: "shop", Name: "pr-42", Commit: "3f2c91a0d5", Phase: string(phase), Command: "gitswarm status <shop>",
		}}
		set(swarm.MayIdle)
	}
}

func TestPreviewWithoutReplicasShowsItsPhase(t *testing.T) {
	h, setPhase := newUndeployedPreview(t)
	for phase, want := range map[previewenv.Phase]string{
		previewenv.Building: "Preview pr-42 is building (commit 3f2c91a). To follow the build, run `gitswarm status <shop>`.",
		previewenv.Starting: "Preview pr-42 is starting (commit 3f2c91a).",
		previewenv.Failed:   "Preview pr-42 has failed (commit 3f2c91a). To see why, run `gitswarm status <shop>`.",
		previewenv.Stopped:  "Preview pr-42 is stopped (commit 3f2c91a). For details, run `gitswarm status <shop>`.",
	} {
		setPhase(phase)
		title, _, _ := strings.Cut(want, " (")
		for accept, parts := range map[string][]string{
			"*/*":       {"text/plain", "\r\n\r\n" + want + "\n"},
			"text/html": {"text/html", "<h1>" + title + "</h1>", "<code>3f2c91a</code>", `http-equiv="refresh"`},
		} {
			code, head, text := h.getPreview("secret", accept)
			if code != 503 || head.Get("Retry-After") == "" || head.Get("Cache-Control") != "no-store" {
				t.Errorf("%s, Accept %s: got %s", phase, accept, text)
			}
			for _, part := range parts {
				if !strings.Contains(text, part) || accept == "text/html" && strings.Contains(text, "<shop>") {
					t.Errorf("%s, Accept %s: want %q and escaped HTML, got %s", phase, accept, part, text)
				}
			}
		}
		if code, _, text := h.getPreview("", "text/html"); code != 401 || strings.Contains(text, "3f2c91a") {
			t.Errorf("%s: without a login, got %s", phase, text)
		}
	}
}

func TestEarlierCommitServesWhileThePreviewBuildsOrHasFailed(t *testing.T) {
	h, setPhase := newUndeployedPreview(t)
	for _, phase := range []previewenv.Phase{previewenv.Building, previewenv.Failed} {
		setPhase(phase)
		h.table.Targets[0].Replicas = tasks(startUpstream(t, respondWith("earlier")))
		h.apply()
		if code, _, text := h.getPreview("secret", "text/html"); code != 200 || !strings.Contains(text, "earlier") {
			t.Errorf("%s: got %s", phase, text)
		}
	}
}
