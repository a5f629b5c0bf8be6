//go:build browser

package browser

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/gitswarm/gitswarm/internal/testutil/fakecluster"
	"github.com/gitswarm/gitswarm/swarm"
)

// waitFor waits until an element matches selector and contains text.
func (v *visitor) waitFor(selector, text string) {
	v.Helper()
	v.wait(time.Minute, fmt.Sprintf(`[...document.querySelectorAll(%q)].some((each) => each.textContent.includes(%q))`, selector, text))
}

// choose selects the last option whose text starts with prefix.
func (v *visitor) choose(prefix string) {
	v.Helper()
	v.wait(stepTimeout, fmt.Sprintf(`(() => {
		const option = [...document.querySelectorAll("option")].findLast((each) => each.text.startsWith(%q));
		option.selected = true;
		return option.parentNode.dispatchEvent(new Event("change"));
	})()`, prefix))
}

// The subtests share a browser, because starting one takes longer than any of them.
func TestStacksInTwoEnvironments(t *testing.T) {
	cluster := fakecluster.Example(t.Context())
	cluster.Connect("shop", "shop.example.org")
	commit := fakecluster.Commit{ID: "d4e5f60", Author: "Ana", Subject: "faster search (#57)", Services: []fakecluster.Service{{Name: "web", Image: "web:next", Replicas: 1}}}
	cluster.Run("shop-staging", commit, time.Hour)
	cluster.Connect("shop-staging", "staging.example.org")
	cluster.Stage("shop-staging")
	v := visit(t, cluster)
	v.do(chromedp.WaitVisible("#token"))
	v.login("operator")
	on := func(page, claim string, test func(*visitor)) {
		t.Run(claim, func(t *testing.T) {
			sub := &visitor{T: t, ctx: v.ctx}
			sub.wait(time.Minute, fmt.Sprintf("Boolean(location.hash = %q)", page))
			test(sub)
		})
	}

	on("#/", "stacks are grouped and link to sites, commits and pull requests", testStackLinks)
	on("#/machines", "nodes show their usage", func(v *visitor) { v.waitFor(".meters", "CPU25%Memory25%Disk60%") })
	on("#/", "phones navigate with a menu", func(v *visitor) {
		v.do(setViewport(360, 900, false), chromedp.Click(chromedp.CSS(".menu")), chromedp.Click(chromedp.CSS(`nav a[href="#/routes"]`)))
		v.waitFor("h1", "Domains")
		v.do(setViewport(1440, 900, false))
	})
	on("#/stacks/billing", "a replica that outlives its failed replacement is healthy", func(v *visitor) {
		v.waitFor(".replica.healthy", "api.1")
	})
	on("#/stacks/billing", "a failed release offers a retry", func(v *visitor) { v.waitFor("h1 ~ .actions .main", "Retry") })
	on("#/stacks/wiki", "a pending plan leads to its review", func(v *visitor) {
		v.waitFor(`h1 ~ .actions .main[href="#/stacks/wiki/changes"]`, "Review and approve")
	})
	on("#/stacks/shop", "a healthy stack offers its site, and Stop is in the menu", func(v *visitor) {
		v.waitFor(`h1 ~ .actions .main[href="https://shop.example.org"]`, "Open site")
		v.expectNone("stack", "h1 ~ .actions > .act .danger")
		v.do(chromedp.Click(chromedp.CSS(".acts summary")))
		v.waitFor(".acts li:last-child", "gitswarm stop shop")
		v.do(chromedp.Click(chromedp.CSS("h1")))
		v.waitFor(".acts:not([open])", "Actions")
	})
	on("#/stacks/shop", "scale has no preset service", func(v *visitor) {
		v.waitFor("h1", "shop")
		v.do(chromedp.Click(chromedp.CSS(".acts summary")))
		v.waitFor(".scale:not(:has(button)) option:checked", "Scale a service")
		v.choose("web")
		v.click("Scale")
		v.do(chromedp.Click(chromedp.CSS("dialog button.main:enabled")))
		v.waitFor(".scale [role=status]", "shop")
		if !slices.Equal(cluster.Operations, []string{"scale shop map[web:5] by ana"}) {
			v.Errorf("operations = %q, want only web to be scaled", cluster.Operations)
		}
	})
	cluster.Hold("shop-staging", commit, swarm.Problem{Kind: swarm.ProblemApproval, Plan: "plan-1"})
	on("#/plan", "each environment can be planned", func(v *visitor) {
		v.waitText("image becomes wiki:3.0")
		v.choose("staging")
		v.waitText("image becomes web:next")
	})
	on("#/stacks/shop", "the graph follows the health of resources", func(v *visitor) {
		v.waitFor(`.good[data-resource^="route:"]`, "uses web")
		v.waitFor(`.good[data-resource="service:web"]`, "uses db")
		v.waitFor(`.good[data-resource="service:db"]`, "uses shop/data")
		v.waitFor(`.good[data-resource="volume:shop/data"]`, "on m3")
		v.screenshot("page-stack")
		cluster.MarkDown("m3")
		v.waitFor(`.bad[data-resource="volume:shop/data"]`, "on m3, which is down")
		v.checkAccessibility("graph")
	})
}

func testStackLinks(v *visitor) {
	const repository = "https://git.example.org/team/stacks"
	v.waitFor(".environments h2:first-of-type", "production")
	v.waitFor(`.stacks:first-of-type a[href="https://shop.example.org"]`, "shop.example.org")
	v.waitFor(`.stacks:first-of-type a[href^="`+repository+`/commit/3f2c91a"]`, "main@3f2c91a")
	v.waitFor(`.stacks:nth-of-type(2) a[href="`+repository+`/pulls/57"]`, "PR #57")
	v.screenshot("page-overview")
	v.checkAccessibility("environments")
	for clone, want := range map[string]string{
		"git@git.example.org:team/stacks.git":                 repository,
		"ssh://git@git.example.org:2222/team/stacks":          repository,
		"https://ana:secret@git.example.org/team/stacks.git/": repository,
		"/srv/git/stacks.git":                                 "",
		"javascript://git.example.org/%0Aalert(1)":            "",
	} {
		script := fmt.Sprintf(`import("/links.js").then((links) => links.repositoryURL(%q))`, clone)
		if got, err := chromedp.Run(v.ctx, chromedp.Evaluate[string](script, chromedp.EvalAwaitPromise)); got != want || err != nil {
			v.Errorf("web address of %s = %q, %v; want %q", clone, got, err, want)
		}
	}
}
