package router

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/internal/testutil"
	"github.com/gitswarm/gitswarm/swarm"
)

// newPreviewHarness returns a router with a preview route behind basic auth, and a function that
// sets the preview's state.
func newPreviewHarness(t *testing.T) (h *harness, set func(state swarm.Idling, replicas ...string)) {
	h = newHarness(t)
	h.addRoute("pr-42.shop.org", func(r *swarm.Route) { r.Steps = []swarm.RouteStep{{Auth: &swarm.AuthStep{Users: []string{sha1User}}}} })
	h.table.Routes[0].Service, h.table.Targets[0].Service = "pr-42-shop/web", "pr-42-shop/web"
	set = func(state swarm.Idling, replicas ...string) {
		h.table.Targets[0].Idling, h.table.Targets[0].Replicas = state, tasks(replicas...)
		h.apply()
	}
	set(swarm.MayIdle, startUpstream(t, respondWith("hello")))
	return h, set
}

// getPreview requests the preview as user eve, or without credentials if password is empty.
func (h *harness) getPreview(password, accept string) (int, http.Header, string) {
	req, err := http.NewRequest(http.MethodGet, "http://pr-42.shop.org/", nil)
	if err != nil {
		h.t.Error(err)
		return 0, nil, ""
	}
	req.Header.Set("Accept", accept)
	if password != "" {
		req.SetBasicAuth("eve", password)
	}
	resp, err := h.client(false).Do(req)
	if err != nil {
		h.t.Error(err)
		return 0, nil, ""
	}
	defer resp.Body.Close()
	text := new(strings.Builder)
	_ = resp.Write(text)
	return resp.StatusCode, resp.Header, text.String()
}

// TestRequestWakesIdlePreview checks that an authenticated request wakes the preview and is served
// once it starts, and that an unauthenticated request does not wake it.
func TestRequestWakesIdlePreview(t *testing.T) {
	h, set := newPreviewHarness(t)
	set(swarm.IsIdle)
	if code, _, _ := h.getPreview("wrong", ""); code != 401 {
		t.Errorf("wrong password: got status %d, want 401", code)
	}
	if got := h.previewsToWake(); len(got) > 0 {
		t.Errorf("wrong password woke %v", got)
	}

	status := make(chan int)
	go func() {
		code, _, _ := h.getPreview("secret", "")
		status <- code
	}()
	testutil.Await(t, "the request to wake the preview", func() bool {
		return slices.Equal(h.previewsToWake(), []swarm.StackName{"pr-42-shop"})
	})
	set(swarm.MayIdle)
	if got := h.previewsToWake(); len(got) > 0 {
		t.Errorf("%v still reported as waiting after it started", got)
	}
	set(swarm.MayIdle, startUpstream(t, respondWith("hello again")))
	if code := <-status; code != 200 {
		t.Errorf("waiting request got status %d, want 200", code)
	}
}

// TestStartingPageIsServedWhenQueueIsFull checks that browsers get a page that reloads itself and
// other clients get plain text.
func TestStartingPageIsServedWhenQueueIsFull(t *testing.T) {
	h, set := newPreviewHarness(t)
	set(swarm.IsIdle)
	h.pools[targetKey{Service: "pr-42-shop/web", Port: 80}].activity.waiting.Store(maxWaitingRequests)
	code, head, text := h.getPreview("secret", "text/html,*/*")
	if code != 503 || head.Get("Retry-After") == "" || !strings.Contains(text, `http-equiv="refresh"`) {
		t.Errorf("browser got %s", text)
	}
	code, head, text = h.getPreview("secret", "*/*")
	if code != 503 || head.Get("Retry-After") == "" || strings.Contains(text, "<") || !strings.Contains(text, "This preview is waking up") {
		t.Errorf("non-browser client got %s", text)
	}
}

func TestOnlyAuthenticatedRequestsResetIdleTime(t *testing.T) {
	h, _ := newPreviewHarness(t)
	previews := []swarm.StackName{"pr-42-shop", "unknown"}
	later := time.Now().Add(time.Hour)
	before := h.idleTimes(previews, later)
	if _, _, _ = h.getPreview("", ""); h.idleTimes(previews, later)[0] != before[0] || before[0] < 59*time.Minute || before[1] != 0 {
		t.Errorf("idle times are %v before and %v after an unauthenticated request, want about 1h and 0 for both", before, h.idleTimes(previews, later))
	}
	if code, _, _ := h.getPreview("secret", ""); code != 200 || h.idleTimes(previews, later)[0] >= before[0] {
		t.Errorf("after an authenticated request: status %d, idle times %v; want 200 and a shorter idle time", code, h.idleTimes(previews, later))
	}
}
