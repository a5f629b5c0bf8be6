//go:build browser

package browser

import (
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/gitswarm/gitswarm/internal/testutil/fakecluster"
	"github.com/gitswarm/gitswarm/manager/api"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

const hostileText = `<img src=x onerror="document.title='taken'"><a href="javascript:alert(1)">x</a>`

// hostileCluster has markup in the text of each kind of object that the list pages show.
func hostileCluster() *fakecluster.Cluster {
	c := fakecluster.New(4)
	commit := fakecluster.Commit{ID: "6666666", Services: []fakecluster.Service{{Name: "web", Image: "web:1", Replicas: 1}}}
	c.Run("gallery", commit, time.Hour)
	c.Run("wiki", commit, time.Hour)
	commit.ID = "7777777"
	c.Build("gallery", commit, swarm.Build{State: swarm.BuildFailed, Step: hostileText, Error: hostileText}, "output "+hostileText)
	c.Hold("wiki", commit, swarm.Problem{Kind: swarm.ProblemApproval, Plan: "plan-1", Text: hostileText})
	c.FailCronJob("books", hostileText)
	c.LoseDatabase("shop", time.Minute)
	taken := time.Now().Add(-time.Hour)
	c.Resources = fakecluster.Resources{
		Images: []api.OutdatedImage{{
			Service: "wiki/web", Image: hostileText, Minor: "1.1", MovedTo: "sha256:1", Updates: []status.ImageUpdate{{Text: hostileText, URL: "javascript:alert(1)"}},
		}},
		Backups: []swarm.Backup{{Volume: "shop/data", ID: "b1", Node: "node-0001", Began: taken, Ended: taken, By: hostileText, Offsite: swarm.OffsiteCopy{Target: hostileText, Uploaded: taken}}},
		Secrets: []api.Secret{{Name: "db_password", Kind: "secret", Changed: taken, By: hostileText}},
	}
	return c
}

// show opens a page and waits for its text.
func (v *visitor) show(page, text string) {
	v.Helper()
	v.do(chromedp.Navigate(v.url + "/#/cron/none"))
	v.waitText("Cron job not found.") // the previous page is gone
	v.do(chromedp.Navigate(v.url + "/#/" + page))
	v.waitText(text)
}

func (v *visitor) expectNone(page, selector string) {
	v.Helper()
	found, err := chromedp.Run(v.ctx, chromedp.Evaluate[int](`document.querySelectorAll("`+selector+`").length`))
	if err != nil || found > 0 {
		v.Errorf("%s has %d elements matching %s (error: %v)", page, found, selector, err)
	}
}

func TestListPagesAreAccessibleAndEscaped(t *testing.T) {
	v := visit(t, hostileCluster())
	v.do(chromedp.WaitVisible("#token"))
	v.login("operator")
	v.adminRequest(http.MethodPost, "/v1/certificates/retry", `{"hosts":["<img src=x>"]}`)
	for _, page := range []string{
		"volumes", "volumes/shop/data", "builds", "builds/gallery/7777777", "cron", "cron/books/report", "sources", "variables", "images",
		"events", "terminal/wiki/<img src=x>",
	} {
		v.show(page, "<img src=x")
		v.wait(stepTimeout, `!/Loading…|No log lines/.test(document.body.innerText)`)
		v.expectNone(page, "main img, a[href^=javascript], [role=alert]")
		v.checkAccessibility(page)
	}
}

func TestSourceIsSyncedAndApprovedOnItsPage(t *testing.T) {
	v := visit(t, hostileCluster())
	v.do(chromedp.WaitVisible("#token"))
	v.login("operator")
	v.show("sources", "Waiting for approval")
	v.do(chromedp.Click(chromedp.CSS(".operation > button")))
	v.waitText("Fetched main@7777777")
	v.click("Approve")
	v.confirmOperation()
	v.show("events", "approve plan=plan-1 by ana")
	v.waitText("sync-source source=src-5c1d2e3f by ana")
}

func TestListPagesExplainMissingPermissions(t *testing.T) {
	v := visit(t, hostileCluster())
	v.do(chromedp.WaitVisible("#token"))
	v.login("viewer")
	for _, page := range []string{"volumes/shop/data", "cron", "cron/books/report", "sources", "variables"} {
		v.show(page, "requires the operator role")
		v.expectNone(page, ".operation, .act button, main textarea")
	}

	resp := httptest.NewRecorder()
	v.api.ServeHTTP(resp, httptest.NewRequest(http.MethodPost, "/v1/tokens", strings.NewReader(`{"name":"ben","role":"viewer","seconds":3600,"source":"src-5c1d2e3f"}`)))
	v.click("Log out")
	v.do(chromedp.WaitVisible("#token"), chromedp.SetValue("#token", regexp.MustCompile(`GSUSR[^"]+`).FindString(resp.Body.String())))
	v.click("Log in")
	v.waitText("Log out")
	for _, page := range []string{"volumes", "images", "variables"} {
		v.show(page, "Your access is limited")
	}
}

func TestListPagesExplainEmptyListsAndErrors(t *testing.T) {
	v := visit(t, fakecluster.New(1))
	v.do(chromedp.WaitVisible("#token"))
	v.login("operator")
	for page, text := range map[string]string{
		"volumes": "No volumes.", "volumes/a/b": "No backups.", "builds": "No builds yet.", "builds/a/b": "no longer retained",
		"cron": "No cron jobs.", "variables": "No secrets", "images": "No service runs", "terminal": "no stacks yet",
	} {
		v.show(page, text)
	}
	v.failOnConsole.Store(false)
	v.do(chromedp.Evaluate[chromedp.Void](`window.fetch = async () => Response.json({ detail: "no quorum" }, { status: 503 }); 0`))
	for _, page := range []string{"volumes", "volumes/a/b", "builds", "variables", "images", "events"} {
		v.show(page, "no quorum")
	}
}
