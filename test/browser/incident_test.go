//go:build browser

package browser

import (
	"fmt"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/gitswarm/gitswarm/internal/testutil/fakecluster"
)

const phoneWidth, desktopWidth = 360, 1440

// waitReadable waits until an element that matches selector shows text, and cuts off none of its
// content.
func (v *visitor) waitReadable(selector, text string) {
	v.Helper()
	v.wait(stepTimeout, fmt.Sprintf(`[...document.querySelectorAll(%q)].some((each) =>
		each.checkVisibility() && each.innerText.includes(%q) && each.getBoundingClientRect().right <= innerWidth &&
		[each, ...each.querySelectorAll(":not(.uses, .unseen)")].every((part) =>
			part.scrollWidth <= part.clientWidth + 1 && part.scrollHeight <= part.clientHeight + 3))`, selector, text))
}

// atBothWidths runs check on a phone and on a desktop.
func (v *visitor) atBothWidths(check func()) {
	v.Helper()
	for _, width := range []int64{phoneWidth, desktopWidth} {
		v.do(setViewport(width, 800, false))
		check()
	}
}

// subtest runs a subtest in the same browser, because starting one takes longer than most tests.
func (v *visitor) subtest(claim string, test func(*visitor)) {
	v.Run(claim, func(t *testing.T) { test(&visitor{T: t, ctx: v.ctx, url: v.url}) })
}

func TestDeadNode(t *testing.T) {
	v := visit(t, fakecluster.Incident(t.Context()))
	v.do(chromedp.WaitVisible("#token"))
	v.login("operator")
	on := func(page, claim string, test func(*visitor)) {
		v.subtest(claim, func(v *visitor) {
			v.show(page, "")
			test(v)
		})
	}
	on("", "it is one problem, and its recovery is on the first screen", testOneProblem)
	on("", "problems and services link to their logs", testLogLinks)
	on("stacks/store", "a stack shows the cause, and only its own consequences", func(v *visitor) {
		v.waitFor(`[data-code="node-down"] ul`, "store/data is on m3")
		v.expectNone("stack", ".problems a[href*=mail], .problems a[href*=billing]")
	})
	on("stacks/store", "graph cards show whole domains and tags", testGraphCards)
	on("stacks/store", "a replica shows one line of a traceback", testTraceback)
	on("stacks/store", "a stack has its variables, volumes and cron jobs", testStackTabs)
	on("stacks/store/variables", "several variables are edited in one request", testVariableEditor)
	on("machines/m3", "its page predicts no failure", func(v *visitor) {
		v.waitFor(".tasks", "store/db.1")
		v.expectNone("node", ".outage, main .word.good")
	})
}

func testOneProblem(v *visitor) {
	v.atBothWidths(func() {
		v.waitReadable(`[data-code="node-down"] > .problem`, "0 more can fail")
		v.wait(stepTimeout, `!document.querySelector("[data-code=node-down] .headline").innerText.includes("cannot start")`)
		v.waitReadable(".headline", "api.1 exited 1 after 2s")
		v.wait(stepTimeout, `((first) => first.innerText === "Recover volume" && first.getBoundingClientRect().bottom < innerHeight)(
			document.querySelector("[data-code=node-down] ul .action"))`)
	})
	v.screenshot("page-incident")
	v.wait(stepTimeout, `[...document.querySelectorAll(".problems > ul > li")].filter((each) => each.innerText.includes("m3")).length === 1`)
	v.do(chromedp.Click(chromedp.CSS(`[data-code="node-down"] li > .plain`)))
	v.waitFor(`[data-code="node-down"] ul`, "status-page")
	v.checkAccessibility("consequences")
}

func testLogLinks(v *visitor) {
	v.click("View logs")
	v.waitFor(".lines", "password authentication failed")
	v.show("stacks/shop", "worker")
	v.click("Logs of worker")
	v.waitFor(".lines", "worker.1")
	v.wait(stepTimeout, `!document.querySelector(".lines").innerText.includes("web.1")`)
}

func testGraphCards(v *visitor) {
	v.atBothWidths(func() {
		v.waitReadable(".graph li", "checkout.eu-central.store.example.org")
		v.waitReadable(".graph li", "order-worker:2026.12.30-c41d9e7a")
		v.waitReadable(".graph li", "on m3, which is down")
	})
}

func testTraceback(v *visitor) {
	v.atBothWidths(func() {
		v.waitReadable(".replica summary", "unhealthy: OSError: no route to db")
		v.wait(stepTimeout, `(() => {
			const card = document.querySelector(".replica.starting");
			return !card.innerText.includes("psycopg") && card.offsetWidth === card.parentNode.offsetWidth;
		})()`)
	})
	v.waitFor(".replica.starting", "3 restarts")
	v.do(chromedp.Click(chromedp.CSS(".replica summary")))
	v.waitText("line 117, in connect\n    raise last_ex")
	v.checkAccessibility("traceback")
}

func testStackTabs(v *visitor) {
	open := func(tab string) { v.do(chromedp.Click(chromedp.CSS(`.tabs a[href$="/` + tab + `"]`))) }
	open("volumes")
	v.waitFor(".rows tr:has(.bad)", "store/data")
	v.waitFor(".rows tr", "ago on m1")
	v.checkAccessibility("volumes tab")

	open("cron")
	v.waitFor(".rows tr:has(button)", "store/invoices")
	v.checkAccessibility("cron tab")

	open("variables")
	v.waitFor(".rows", "STRIPE_KEY")
	v.waitFor(".rows", "generated")
	v.waitFor(".rows", "eu-central exposed")

	v.show("stacks/mail/variables", "No variables.")
	v.expectNone("a stack without jobs", ".tabs a[href$=cron]")
	open("volumes")
	v.waitText("No service of this stack mounts a named volume.")
}
