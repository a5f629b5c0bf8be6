//go:build browser

package browser

import (
	"slices"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/internal/testutil/fakecluster"
)

func TestActionButtonsShowCLICommands(t *testing.T) {
	cluster := fakecluster.Example(t.Context())
	cluster.Route("shop/web", "shop.example.org")
	cluster.Preview("pr-42", "shop", fakecluster.Commit{ID: "d4e5f60", Services: []fakecluster.Service{{Name: "web", Image: "web:pr-42", Replicas: 1}}})
	seed := previewenv.Volume{ID: "pr-42-shop/data", State: previewenv.Seeded, From: "shop/data", Taken: time.Now(), Size: 500 << 20, Masked: true}
	cluster.Rehearsed("pr-42", seed, previewenv.Rehearsal{
		Migration: previewenv.Worked, Rollback: previewenv.Unhealthy,
		Tables: []previewenv.Table{{Name: "item", Blocks: "reads and writes", Locked: 13 * time.Second, Rewritten: true}},
	})
	v := visit(t, cluster)
	v.do(chromedp.WaitVisible("#token"))
	v.login("operator")

	v.click("w1")
	v.waitText("gitswarm node pause w1")
	v.checkAccessibility("node")

	v.click("Domains")
	v.waitText("shop/web\tHost(`shop.example.org`)\thttp, https")
	v.waitText("shop.example.org\tacme-v02.api.letsencrypt.org\t61d")
	v.waitText("gitswarm cert retry wiki.example.org")
	v.checkAccessibility("domains")

	v.click("Previews")
	v.waitText("pr-42-shop")
	v.waitText("gitswarm preview extend pr-42")
	v.waitText("pr-42-shop/data: backup of shop/data")
	v.waitText("but a rollback would not work")
	v.do(chromedp.Click(".previews summary"))
	v.waitText("rewritten, blocked for 13.0 s (reads)")
	v.checkAccessibility("previews")
	v.click("Reset")
	v.waitText("Everything that was entered into it will be lost")
	v.click("Cancel")
	v.click("Extend")
	v.do(chromedp.Poll[chromedp.Void](`document.querySelector(".act [role=status]").innerText.length > 1`))
	if !slices.Equal(cluster.Operations, []string{"extend pr-42 by ana"}) {
		t.Errorf("operations = %q, want one preview extension", cluster.Operations)
	}

	for _, list := range []string{"routes", "certificates", "previews"} {
		excess, err := chromedp.Run(v.ctx, chromedp.Evaluate[float64](`performance.getEntriesByName(location.origin + "/v1/`+list+`").length - performance.now() / 5000`))
		if err != nil || excess > 3 {
			t.Errorf("%s: %.0f more requests than polling every 5s allows (error: %v)", list, excess, err)
		}
	}
}
