//go:build browser

package browser

import (
	"context"
	"fmt"
	"net/url"
	"testing"
	"time"

	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"

	"github.com/gitswarm/gitswarm/internal/testutil/fakecluster"
)

// The subtests share a browser, because starting one takes longer than any of them.
func TestAMonthOfUsage(t *testing.T) {
	cluster := fakecluster.Example(t.Context())
	cluster.AddMonth("shop")
	v := visit(t, cluster)
	v.do(chromedp.WaitVisible("#token"))
	v.login("viewer")
	run := func(claim string, test func(*visitor)) {
		t.Run(claim, func(t *testing.T) { test(&visitor{T: t, ctx: v.ctx, url: v.url}) })
	}
	run("regressions lead to their changes", testRegressions)
	run("a change compares its services", testComparison)
	run("dragging zooms, and leads to paths", testZoom)
	run("a range can be entered without a pointer", testCustomRange)
	run("a range leads to its logs", func(v *visitor) { testLogsOfRange(v, cluster) })
	run("a time without samples is not drawn", testGap)
	run("a node names its largest services", testNodeUsage)
	run("a node that is down is named", func(v *visitor) {
		cluster.MarkDown("m2")
		v.show("stacks/shop/usage", "no data from m2 (down)")
	})
}

func testRegressions(v *visitor) {
	v.show("stacks/shop", "Metrics")
	v.click("Metrics")
	v.waitFor(".ranges [aria-current=true]", "1 hour")
	v.waitText("cores")
	v.click("30 days")
	for change, want := range map[string]struct{ author, symptom, chart string }{
		"c-9":  {"Ben: set PAYMENT_URL", "failed requests rose", "Errors (5xx)"},
		"c-17": {"Ana: cache rendered pages", "memory rose", "Memory of one replica"},
		"c-23": {"Ana: search in descriptions too", "latency", "Latency"},
	} {
		row := fmt.Sprintf(".regressions li:has(strong a[href='#/changes/%s'])", change)
		v.waitFor(row, change+" by "+want.author)
		v.waitFor(row, "web: "+want.symptom)
		v.waitFor(fmt.Sprintf("figure:has(.regressed[href='#/changes/%s'][title*='%s'])", change, want.author), want.chart)
	}
	v.waitFor("figure:has(.marker.oom[title*='restart'])", "of 512.0MiB")
	v.waitFor("figure", "CPU throttling")
	v.waitFor("figure", "Volumes")
	v.screenshot("page-metrics")
	v.checkAccessibility("a month of usage")
	v.activateByKeyboard("c-17 by Ana: cache rendered pages")
	v.waitFor("h1", "Change c-17")
}

func testComparison(v *visitor) {
	v.show("changes/c-9", "Before and after")
	v.waitFor("tr:has(a[href*='service=web']) td[data-heading='Failed requests']", "higher")
	v.waitFor("tr:has(a[href*='service=web']) td[data-heading='Memory']", "similar")
	v.waitFor("tr:has(a[href*='service=db']) td[data-heading='Failed requests']", "too little data")
	v.checkAccessibility("comparison")
	v.click("Charts around this change")
	v.waitFor(".regressions", "c-9 by Ben")
	v.wait(stepTimeout, `!document.body.innerText.includes("c-17")`)
}

func testZoom(v *visitor) {
	for _, touch := range []bool{false, true} {
		v.show("stacks/shop/usage/service=web&since=30d", "c-23 by Ana")
		v.drag(0.5, 0.6, touch) // from 15 to 12 days ago
		v.wait(stepTimeout, `(() => {
			const query = new URLSearchParams(location.hash.split("/").at(-1));
			const daysAgo = (name) => Math.round((Date.now() - Date.parse(query.get(name))) / 86400e3);
			return query.get("service") === "web" && daysAgo("since") === 15 && daysAgo("until") === 12;
		})()`)
		v.wait(stepTimeout, `[...document.querySelectorAll("figure")].every((chart) =>
			chart.querySelector("[href$='/c-17']") && !chart.querySelector("[href$='/c-23']"))`)
	}
	v.waitFor("table[aria-label='Slowest paths'] tbody tr:first-child", "GET /orders/:id web1.8 s6.2 s")
	v.waitFor("table[aria-label='Most often failing paths'] tbody tr:first-child", "POST /checkout")
	v.checkAccessibility("a selected range")
	v.wait(stepTimeout, "history.back(), true")
	v.waitFor(".regressions", "c-23 by Ana")
}

func testCustomRange(v *visitor) {
	v.show("stacks/shop/usage/web", "cores")
	v.activateByKeyboard("Custom")
	v.wait(stepTimeout, `Boolean(document.querySelector("[name=since]").value = new Date(Date.now() - 10 * 86400e3).toJSON().slice(0, 16))`)
	v.activateByKeyboard("Show")
	v.waitFor(".regressions", "c-23 by Ana")
	v.waitFor("option:checked", "web")
}

// drag drags over the first chart with a mouse or a finger. from and to are fractions of its width.
func (v *visitor) drag(from, to float64, touch bool) {
	v.Helper()
	box, err := chromedp.Run(v.ctx, chromedp.Evaluate[struct{ X, Y, Width float64 }](`(() => {
		const plot = document.querySelector(".u-over");
		plot.scrollIntoView({ block: "center" });
		return plot.getBoundingClientRect().toJSON();
	})()`))
	if err != nil {
		v.Fatal(err)
	}
	start, end, y := box.X+from*box.Width, box.X+to*box.Width, box.Y+50
	if !touch {
		v.do(chromedp.MouseEvent(input.DispatchMouseEventTypeMousePressed, start, y, chromedp.ButtonLeft),
			chromedp.MouseEvent(input.DispatchMouseEventTypeMouseMoved, end, y, chromedp.ButtonLeft),
			chromedp.MouseEvent(input.DispatchMouseEventTypeMouseReleased, end, y, chromedp.ButtonLeft))
		return
	}
	for _, event := range []input.DispatchTouchEventParams{
		{Type: input.DispatchTouchEventTypeTouchStart, TouchPoints: []*input.TouchPoint{{X: start, Y: y}}},
		{Type: input.DispatchTouchEventTypeTouchMove, TouchPoints: []*input.TouchPoint{{X: end, Y: y}}},
		{Type: input.DispatchTouchEventTypeTouchEnd, TouchPoints: []*input.TouchPoint{}},
	} {
		v.do(chromedp.Func(func(ctx context.Context, _ *chromedp.Target) error {
			_, err := chromedp.Call(ctx, input.DispatchTouchEvent, event)
			return err
		}))
	}
}

func metricsPage(service string, since, until time.Time) string {
	return "stacks/shop/usage/" + url.Values{
		"service": {service}, "since": {since.Format(time.RFC3339Nano)}, "until": {until.Format(time.RFC3339Nano)},
	}.Encode()
}

func testLogsOfRange(v *visitor, cluster *fakecluster.Cluster) {
	task := cluster.Tasks("shop")[0]
	// boundary returns a whole millisecond between the previous line and the next one.
	boundary := func() time.Time {
		at := time.Now().Truncate(time.Millisecond).Add(time.Millisecond)
		time.Sleep(2 * time.Millisecond)
		return at
	}
	cluster.Log(task, "too early")
	since := boundary()
	cluster.Log(task, "within the range")
	until := boundary()
	cluster.Log(task, "too late")
	v.show(metricsPage("", since, until), "Logs of this range")
	v.click("Logs of this range")
	v.waitFor(".lines", "within the range")
	v.wait(stepTimeout, `!/too (early|late)/.test(document.querySelector(".lines").innerText)`)
}

func testGap(v *visitor) {
	end := time.Now().Add(-12 * 24 * time.Hour) // of six hours without samples
	v.show(metricsPage("db", end.Add(-9*time.Hour), end.Add(3*time.Hour)), "No HTTP requests")
	v.wait(stepTimeout, `(() => {
		const canvas = document.querySelector("figure canvas"), plot = document.querySelector("figure .u-over");
		const copy = new OffscreenCanvas(canvas.width, canvas.height).getContext("2d", { willReadFrequently: true });
		copy.drawImage(canvas, 0, 0);
		const hasLine = (fraction) => copy
			.getImageData(plot.offsetLeft + fraction * plot.offsetWidth, plot.offsetTop, 1, plot.offsetHeight).data
			.some((red, i, pixels) => i % 4 === 0 && pixels[i + 3] > 100 && Math.abs(red - pixels[i + 1]) > 30);
		return hasLine(0.1) && !hasLine(0.5) && hasLine(0.9);
	})()`)
}

func testNodeUsage(v *visitor) {
	v.show("machines/m2", "Memory by service")
	v.click("7 days")
	v.waitFor("table[aria-label='Usage by service'] tbody tr:first-child", "shop/web")
	v.waitFor(".timeline", "shop/web: 1 OOM kill")
	v.checkAccessibility("a node's usage")
	v.click("shop/web")
	v.waitFor("h1", "shop")
	v.waitFor(".ranges [aria-current=true]", "7 days")
	v.waitFor("option:checked", "web")
}
