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
	for page, title := range map[string]string{"/#/": "Stacks", "/#/stacks/shop": "shop"} {
		v.do(chromedp.Navigate(v.url + page))
		v.waitFor("h1", title)
		v.waitFor(".problems:not(:has(.details, .danger)) .action", "Recover volume")
		v.click("Details of shop/data")
		v.waitText("Fail over to the standby copy on m1, which is 3h old")
		v.waitText("gitswarm volume restore shop/data standby")
		if title == "shop" {
			v.do(chromedp.Click(chromedp.CSS(`.tabs a[href$="/volumes"]`)))
			v.waitText("3h ago on m1")
		}
		v.checkAccessibility(page)
	}
	v.do(chromedp.Navigate(v.url + "/#/volumes/shop/data"))
	v.waitFor("[aria-labelledby=copies] tbody tr:nth-child(2) th", "standby")
	v.waitText("unreachable")
	v.waitFor(`.lost a[href^="#/machines/"]`, "View node")
	v.checkAccessibility("the volume's page")
}
