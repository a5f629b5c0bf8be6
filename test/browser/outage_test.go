//go:build browser

package browser

import (
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/gitswarm/gitswarm/internal/testutil/fakecluster"
)

func TestNodePageShowsWhatItsFailureWouldDo(t *testing.T) {
	v := visit(t, fakecluster.Example(t.Context()))
	v.do(chromedp.WaitVisible("#token"))
	v.login("viewer")
	v.do(chromedp.Navigate(v.url + "/#/machines/w1"))
	for _, text := range []string{"The cluster needs an operator", "web.2 restarts on w3", "2 of 3 members left", "no standby copy or backup survives"} {
		v.waitText(text)
	}
	v.checkAccessibility("outage")
}
