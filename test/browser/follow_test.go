//go:build browser

package browser

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/gitswarm/gitswarm/internal/testutil/fakecluster"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/swarm"
)

// setVisible simulates the tab becoming visible or hidden.
func (v *visitor) setVisible(visible bool) {
	v.Helper()
	v.do(chromedp.Func(func(ctx context.Context, _ *chromedp.Target) error {
		_, err := chromedp.Run(ctx, chromedp.Evaluate[bool](fmt.Sprintf(`
			Object.defineProperty(document, "hidden", { configurable: true, get: () => %v });
			document.dispatchEvent(new Event("visibilitychange"))`, !visible)))
		return err
	}))
}

// dropRequests cancels all in-flight requests, as a manager restart would.
func (v *visitor) dropRequests() {
	v.inFlight.Range(func(_, cancel any) bool { cancel.(context.CancelFunc)(); return true })
}

func (v *visitor) hasActiveRequests() (busy bool) {
	v.inFlight.Range(func(_, _ any) bool { busy = true; return false })
	return busy
}

// The streams must resume after a manager restart and after the tab was hidden.
func TestLogAndEventStreamsResume(t *testing.T) {
	cluster := fakecluster.Example(t.Context())
	v := visit(t, cluster)
	v.do(chromedp.WaitVisible("#token"))
	v.login("viewer")
	v.click("shop")
	for tab, test := range map[string]struct {
		emit     func(text string)
		selector string
	}{
		"Logs":    {func(text string) { cluster.Log(cluster.Tasks("shop")[0], text) }, ".lines"},
		"History": {func(text string) { cluster.Hold("shop", fakecluster.Commit{ID: "1111111"}, swarm.Problem{Text: text}) }, ".events"},
	} {
		expect := func(count int) { // each part must appear exactly once
			t.Helper()
			v.do(chromedp.Poll[chromedp.Void](fmt.Sprintf(`document.querySelector(%q)?.innerText.match(/part \d/g)?.sort().join() === "part 1,part 2,part 3".slice(0, %d)`, test.selector, 7*count-1)))
		}
		v.click(tab)
		test.emit("part 1")
		expect(1)

		v.dropRequests()
		test.emit("part 2")
		expect(2)

		v.setVisible(false)
		for v.hasActiveRequests() && t.Context().Err() == nil {
			_ = sleep.For(t.Context(), 10*time.Millisecond)
		}
		test.emit("part 3")
		v.setVisible(true)
		expect(3)
	}
}

func TestRevokedTokenEndsSession(t *testing.T) {
	v := visit(t, fakecluster.Example(t.Context()))
	v.do(chromedp.WaitVisible("#token"))
	v.login("viewer")
	resp := httptest.NewRecorder()
	v.api.ServeHTTP(resp, httptest.NewRequest(http.MethodDelete, "/v1/tokens/ana", nil))
	if resp.Code != http.StatusOK {
		t.Fatal(resp.Body)
	}
	v.waitText("Access token")
}
