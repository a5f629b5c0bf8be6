//go:build browser

package browser

import (
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/gitswarm/gitswarm/internal/testutil/fakecluster"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestBuildShowsProgressAndTheFailingStep(t *testing.T) {
	commit := func(id string) fakecluster.Commit {
		return fakecluster.Commit{ID: id, Services: []fakecluster.Service{{Name: "web", Image: "web:" + id, Replicas: 2}}}
	}
	const output = "[build 2/3] COPY . .\n[build 3/3] RUN npm run build\n"
	build := swarm.Build{State: swarm.BuildRunning, Step: "[build 3/3] RUN npm run build", File: "shop/Dockerfile", Started: time.Now()}
	cluster := fakecluster.New(2)
	cluster.Run("shop", commit("b81e004"), time.Hour)
	cluster.Build("shop", commit("77aa102"), build, output)
	v := visit(t, cluster)
	v.do(chromedp.WaitVisible("#token"))
	v.login("operator")
	v.waitText("building web on m1: [build 3/3] RUN npm run build")
	v.do(chromedp.Click(chromedp.CSS(`a[href="#/stacks/shop/builds"]`)))
	v.waitText("[build 2/3] COPY . .")

	build.State, build.Line, build.Error = swarm.BuildFailed, 3, "exit code 1"
	cluster.Build("shop", commit("77aa102"), build, output+"\x1b[31mcart.jsx:12:\x1b[0m <b> is not closed\n")
	v.waitText("failed to build web: shop/Dockerfile:3")
	v.waitText("cart.jsx:12: <b> is not closed")
	v.checkAccessibility("builds")
	v.screenshot("build")
}
