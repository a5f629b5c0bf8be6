//go:build browser

package browser

import (
	"slices"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/gitswarm/gitswarm/internal/testutil/fakecluster"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestCanaryShowsCountsAndCanBePromoted(t *testing.T) {
	commit := func(id string) fakecluster.Commit {
		return fakecluster.Commit{ID: id, Services: []fakecluster.Service{{Name: "web", Image: "web:" + id, Replicas: 2}}}
	}
	cluster := fakecluster.New(2)
	cluster.Run("shop", commit("b81e004"), time.Hour)
	cluster.Canary("shop", commit("77aa102"), swarm.Traffic{New: swarm.RequestCounts{Requests: 52, Failed: 1}, Old: swarm.RequestCounts{Requests: 310}})
	v := visit(t, cluster)
	v.do(chromedp.WaitVisible("#token"))
	v.login("operator")
	v.do(chromedp.Navigate(v.url + "/#/stacks/shop"))
	v.waitText("Canary of web at 10%")
	v.waitText("web: 1 of 52 requests failed, against 0 of 310")
	v.checkAccessibility("canary")
	v.waitFor("h1 ~ .actions .main", "Promote")
	v.do(chromedp.Click(chromedp.CSS(".rollout button")))
	v.confirmOperation()
	v.waitText("promoted the canary of web")
	if !slices.Equal(cluster.Operations, []string{"promote shop [web] by ana"}) {
		t.Errorf("operations = %q, want one promotion", cluster.Operations)
	}
}
