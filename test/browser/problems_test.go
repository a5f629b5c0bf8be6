//go:build browser

package browser

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/gitswarm/gitswarm/internal/testutil/fakecluster"
	"github.com/gitswarm/gitswarm/manager/status"
)

// showProblems opens a page with the given problems in place of the cluster's. They last until the
// cluster changes.
func (v *visitor) showProblems(page string, problems ...status.Problem) {
	v.Helper()
	list, err := json.Marshal(problems)
	if err != nil {
		v.Fatal(err)
	}
	script := fmt.Sprintf(`import("/live.js").then(({ live }) => (live.cluster.problems = %s).length)`, list)
	if _, err := chromedp.Run(v.ctx, chromedp.Evaluate[int](script, chromedp.EvalAwaitPromise)); err != nil {
		v.Fatal(err)
	}
	v.show(page, "")
}

func TestProblemsNeedNoCodeOfTheirOwn(t *testing.T) {
	cluster := fakecluster.New(1)
	cluster.Run("shop", fakecluster.Commit{ID: "3f2c91a", Services: []fakecluster.Service{{Name: "web", Image: "web:1", Replicas: 1}}}, time.Hour)
	v := visit(t, cluster)
	v.do(chromedp.WaitVisible("#token"))
	v.login("operator")

	v.subtest("every code is shown with its severity", testEveryCode)
	v.subtest("a code of a later release is text and links to its logs", func(v *visitor) {
		v.showProblems("stacks/shop", status.Problem{
			ID: "1", Code: hostileText, Kind: "NEW", Severity: status.Critical, Subject: hostileText, Text: hostileText, Command: hostileText,
			Stack: "shop", Service: "shop/web", Since: time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC),
		})
		v.waitFor(`.problem:has(.bad) a[href="#/stacks/shop/logs/service=web&since=2026-03-01T11%3A55%3A00.000Z"]`, "Logs")
		v.click("Details of " + hostileText)
		v.waitFor(".details", hostileText+", critical since")
		v.expectNone("problem", "main img, a[href^=javascript]")
		v.checkAccessibility("problem")
	})
	v.subtest("a button comes from the action, not from the command", func(v *visitor) {
		v.showProblems("",
			status.Problem{ID: "1", Code: "text", Subject: "a", Command: "gitswarm start shop"},
			status.Problem{ID: "2", Code: "later", Subject: "b", Action: status.Action{Kind: "constructor", Target: "shop"}},
			status.Problem{ID: "3", Code: "known", Subject: "c", Action: status.Action{Kind: "resume", Target: "shop"}},
		)
		v.waitFor(`[data-code=known] button[title="gitswarm stack resume shop"]`, "Resume")
		v.expectNone("problems", "[data-code=text] .act, [data-code=later] .act")
	})
	v.subtest("recoveries come first, then critical problems", func(v *visitor) {
		var problems []status.Problem
		for i := range 7 {
			problems = append(problems, status.Problem{ID: fmt.Sprint("w", i), Kind: "NODE", Subject: fmt.Sprint("w", i)})
		}
		for i := range 5 {
			volume := fmt.Sprint("shop/data", i)
			problems = append(problems, status.Problem{ID: volume, Cause: "w6", Kind: "DOWN", Subject: volume, Advice: &status.Advice{}})
		}
		problems[5].Severity = status.Critical
		v.showProblems("", problems...)
		v.waitText("Show all 7 problems")
		v.waitFor(".problems > ul > :nth-child(2)", "w5")
		v.waitFor(`.problems > ul > :first-child a[href="#/volumes/shop/data4"]`, "Recover volume")
	})
	v.subtest("the problems of an older cluster are on their pages", func(v *visitor) {
		problems := []status.Problem{{Kind: "NODE", Subject: "m1", Text: "is low on disk space"}, {Kind: "DOWN", Subject: "shop/data", Text: "is missing"}}
		v.showProblems("machines/m1", problems...)
		v.waitFor(".problem:has(.bad)", "is low on disk space")
		v.show("stacks/shop", "shop/data is missing")
		v.expectNone("stack", ".problems li + li")
	})
}

func testEveryCode(v *visitor) {
	var problems []status.Problem
	for _, d := range status.Definitions() {
		problems = append(problems, status.Problem{ID: string(d.Code), Code: d.Code, Kind: d.Kind, Severity: d.Severity, Subject: "shop", Text: "is " + string(d.Code)})
	}
	v.showProblems("", problems...)
	v.click(fmt.Sprintf("Show all %d problems", len(problems)))
	tones := map[status.Severity]string{status.Critical: "bad", status.Warning: "wait", status.Info: "calm"}
	for _, p := range problems {
		v.waitFor(fmt.Sprintf("[data-code=%q]:has(.word.%s)", p.Code, tones[p.Severity]), p.Text)
	}
}
