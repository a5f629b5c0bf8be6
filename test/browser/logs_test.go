//go:build browser

package browser

import (
	"fmt"
	"net/url"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/gitswarm/gitswarm/internal/testutil/fakecluster"
)

func TestLogsAreSearchedBeyondWhatIsShownAndLimitedToARange(t *testing.T) {
	cluster := fakecluster.Example(t.Context())
	task := cluster.Tasks("shop")[0]
	cluster.Log(task, "Order (4711) failed")
	until := time.Now().UTC().Add(time.Millisecond) // the view rounds down to milliseconds
	time.Sleep(2 * time.Millisecond)
	for i := range 5100 { // more than the view buffers
		cluster.Log(task, fmt.Sprint("request ", i))
	}
	v := visit(t, cluster)
	v.do(chromedp.WaitVisible("#token"))
	v.login("viewer")
	v.show("stacks/shop/logs", "request 5099")
	v.do(chromedp.SendKeys("input[type=search][aria-label='Search logs']", "order (47"))
	v.waitFor(".lines", "Order (4711) failed")
	v.waitText("1 line matches")

	link := url.Values{"since": {"1h"}, "until": {until.Format(time.RFC3339Nano)}}
	v.show("stacks/shop/logs/"+link.Encode(), "Custom")
	v.waitFor(".lines", "Order (4711) failed")
	v.waitText("Incomplete: lines may be missing") // the fake nodes report no data level
	v.wait(stepTimeout, `!/request \d/.test(document.querySelector(".lines").innerText)`)
	v.checkAccessibility("logs of a time range")
}
