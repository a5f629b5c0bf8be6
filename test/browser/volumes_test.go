//go:build browser

package browser

import (
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/gitswarm/gitswarm/internal/testutil/fakecluster"
)

func TestLostVolumeShowsItsCopyAndTheWaysOut(t *testing.T) {
	cluster := fakecluster.New(4)
	cluster.LoseDatabase("shop", 3*time.Hour)
	v := visit(t, cluster)
	v.do(chromedp.WaitVisible("#token"))
	v.login("viewer")
	for _, page := range []string{"/#/", "/#/stacks/shop"} {
		v.do(chromedp.Navigate(v.url + page))
		v.waitText("Fail over to the standby copy on m1, which is 3h old")
		v.waitText("gitswarm volume failover shop/data")
		v.waitText("3h ago on m1")
		v.checkAccessibility(page)
	}
}
