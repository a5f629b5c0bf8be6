//go:build browser

package browser

import (
	"bytes"
	"context"
	"encoding/json"
	"log/slog"
	"math"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/gitswarm/gitswarm/internal/testutil/fakecluster"
	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/swarm"
)

// stepTimeout limits each wait for the browser. It only ends a test that has failed, so it allows for
// a busy machine.
const stepTimeout = time.Minute

// visitor drives a browser that has the web UI open.
type visitor struct {
	*testing.T
	ctx context.Context
	url string
	api http.Handler // unauthenticated, like the manager's local socket

	inFlight      sync.Map     // cancel functions of in-flight requests
	sent          atomic.Int64 // bytes
	loads         atomic.Int64 // page loads so far
	abortUntil    atomic.Int64 // module requests are aborted while loads is below this
	failOnConsole atomic.Bool  // whether browser console messages fail the test
}

func visit(t *testing.T, cluster *fakecluster.Cluster) *visitor { return visitManagers(t, cluster, 1) }

// visitManagers is like visit, but distributes requests round-robin over several managers.
func visitManagers(t *testing.T, cluster *fakecluster.Cluster, managers int) *visitor {
	v := &visitor{T: t}
	v.failOnConsole.Store(true)
	var handlers []http.Handler
	for range managers {
		api := cluster.Server(slog.New(slog.DiscardHandler))
		v.api = api.Handler()
		handlers = append(handlers, api.UsersHandler())
	}
	var next atomic.Int64
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/" {
			v.loads.Add(1)
		}
		if strings.HasSuffix(r.URL.Path, "k.js") && v.loads.Load() < v.abortUntil.Load() {
			panic(http.ErrAbortHandler)
		}
		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		v.inFlight.Store(r, cancel)
		defer v.inFlight.Delete(r)
		handlers[next.Add(1)%int64(managers)].ServeHTTP(w, r.WithContext(ctx))
	}))
	server.Listener = countingListener{server.Listener, &v.sent}
	server.StartTLS()
	t.Cleanup(server.Close)
	v.open(server.URL)
	return v
}

// open starts the browser and navigates to url.
func (v *visitor) open(url string) {
	dir, err := os.MkdirTemp("", "page") // t.TempDir would make socket paths too long
	if err != nil {
		v.Fatal(err)
	}
	v.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			v.Error(err)
		}
	})
	ctx, cancel := newBrowser(v.Context(), dir)
	v.Cleanup(cancel)
	v.ctx, v.url = ctx, url
	v.watchConsole()
	v.do(setViewport(1440, 900, false), chromedp.Navigate(url))
}

// watchConsole fails the test on uncaught exceptions and console messages such as CSP violations.
func (v *visitor) watchConsole() {
	err := chromedp.Listen(v.ctx, func(event any) {
		switch event := event.(type) {
		case *runtime.EventExceptionThrown:
			v.Errorf("uncaught exception: %s %+v", event.ExceptionDetails.Text, event.ExceptionDetails.Exception)
		case *log.EventEntryAdded:
			if text := event.Entry.Text; v.failOnConsole.Load() && !strings.Contains(text, "401") { // expected before login
				v.Errorf("browser console: %s %s", text, event.Entry.URL)
			}
		}
	})
	if err != nil {
		v.Fatal(err)
	}
}

func (v *visitor) do(steps ...chromedp.Action[chromedp.Void]) {
	v.Helper()
	ctx, cancel := context.WithTimeout(v.ctx, stepTimeout)
	defer cancel()
	if err := chromedp.Do(ctx, steps...); err != nil {
		text, _ := chromedp.Run(v.ctx, chromedp.Evaluate[string]("document.body.innerText"))
		v.Fatalf("%v; page text:\n%s", err, text)
	}
}

// wait polls until the JavaScript expression condition is true. Unlike chromedp.Poll, which runs
// inside one document, it continues across reloads and redirects.
func (v *visitor) wait(timeout time.Duration, condition string) {
	v.Helper()
	err := lab.Poll(v.ctx, timeout, condition, func() bool {
		ok, _ := chromedp.Run(v.ctx, chromedp.Evaluate[bool](condition)) // fails during a navigation
		return ok
	})
	if err != nil {
		text, _ := chromedp.Run(v.ctx, chromedp.Evaluate[string]("document.body.innerText"))
		v.Fatalf("%v; page text:\n%s", err, text)
	}
}

// waitText waits until the page contains text.
func (v *visitor) waitText(text string) {
	v.Helper()
	quoted, _ := json.Marshal(text)
	v.wait(stepTimeout, "document.body.innerText.includes("+string(quoted)+")")
}

// click clicks the link, button or tab with the given accessible name.
func (v *visitor) click(name string) {
	v.Helper()
	quoted, _ := json.Marshal(name)
	v.do(chromedp.Poll[chromedp.Void](`(() => {
		const found = [...document.querySelectorAll("a, button")].find((each) => (each.ariaLabel ?? each.innerText).trim() === `+string(quoted)+`);
		found?.click();
		return Boolean(found);
	})()`, chromedp.WithPollingTimeout(stepTimeout)))
}

// login creates a token with the given role and logs in with it.
func (v *visitor) login(role string) {
	v.Helper()
	request := httptest.NewRequest(http.MethodPost, "/v1/tokens", strings.NewReader(`{"name":"ana","role":"`+role+`","seconds":3600}`))
	request.Header.Set("Content-Type", "application/json")
	resp := httptest.NewRecorder()
	v.api.ServeHTTP(resp, request)
	var created struct{ Secret string }
	if err := json.NewDecoder(bytes.NewReader(resp.Body.Bytes())).Decode(&created); err != nil || created.Secret == "" {
		v.Fatalf("create token: %s, %v", resp.Body, err)
	}
	v.do(chromedp.SetValue("#token", created.Secret))
	v.click("Log in")
	v.wait(stepTimeout, `document.querySelector("#main h1") !== null`)
}

// loadAxe adds axe-core to the current document, unless it is already there.
func (v *visitor) loadAxe() {
	v.Helper()
	if loaded, err := chromedp.Run(v.ctx, chromedp.Evaluate[bool](`"axe" in window`)); err == nil && loaded {
		return
	}
	axe, err := os.ReadFile(os.Getenv("AXE"))
	if err != nil {
		v.Fatalf("read axe-core: %v; run `make test-page` to download it", err)
	}
	if _, err := chromedp.Run(v.ctx, chromedp.Evaluate[bool](string(axe)+";\ntrue")); err != nil {
		v.Fatal(err)
	}
}

// checkAccessibility runs axe-core on the current page in light mode, in dark mode and at phone
// width. It also checks that the page does not overflow horizontally.
func (v *visitor) checkAccessibility(page string) {
	v.Helper()
	v.loadAxe()
	for _, screen := range []struct {
		width int64
		dark  bool
	}{{1440, false}, {1440, true}, {360, false}} {
		v.do(setViewport(screen.width, 900, screen.dark))
		found, err := chromedp.Run(v.ctx, chromedp.Evaluate[[]string](`
			axe.run().then((result) => result.violations.map((each) =>
				each.impact + " " + each.id + ": " + each.help + " " + each.nodes.slice(0, 3).map((node) => node.html.slice(0, 200) + " " + (node.any[0]?.message ?? "")).join(" | ")))`,
			chromedp.EvalAwaitPromise))
		if err != nil {
			v.Fatal(err)
		}
		for _, each := range found {
			v.Errorf("%s, %+v: %s", page, screen, each)
		}
		v.do(chromedp.Poll[chromedp.Void]("document.documentElement.scrollWidth <= innerWidth", chromedp.WithPollingTimeout(stepTimeout)))
	}
	v.do(setViewport(1440, 900, false))
}

func TestDiagnoseFailedStack(t *testing.T) {
	v := visit(t, fakecluster.Example(t.Context()))
	v.do(chromedp.WaitVisible("#token"), chromedp.SetValue("#token", "GSUSR-1-wrong"))
	v.click("Log in")
	v.waitText("malformed user token")
	v.checkAccessibility("login")
	v.login("viewer")
	v.waitText("api.1 exited 1 after 2s")
	v.checkAccessibility("overview")

	v.click("billing")
	v.waitText("api.1 on ")
	v.checkAccessibility("stack")
	v.click("View logs")
	v.waitText("password authentication failed")
	v.screenshot("page-failed")
	v.checkAccessibility("logs")
	v.click("Metrics")
	v.waitText("cores")
	v.checkAccessibility("usage")
	v.click("History")
	v.waitText("new payment provider")
	v.checkAccessibility("history")
}

func TestApprovePlanAndWatchRollout(t *testing.T) {
	cluster := fakecluster.Example(t.Context())
	cluster.Pull, cluster.Monitor = time.Millisecond, time.Hour // the rollout stays at its first replica
	v := visit(t, cluster)
	v.do(chromedp.WaitVisible("#token"))
	v.login("operator")
	v.click("Review")
	v.waitText("image becomes wiki:3.0")
	v.checkAccessibility("changes")
	v.click("Approve")
	v.waitText("wiki deploys main@9c1b2aa (wiki: move to PostgreSQL 17)")
	v.checkAccessibility("confirmation dialog")
	v.confirmOperation()
	v.waitText("Rolling out main@9c1b2aa")
	v.click("Resources")
	v.waitText("monitoring, ")
	v.checkAccessibility("rollout")
	if len(cluster.Operations) != 1 || cluster.Operations[0] != "approve plan-8d21 by ana" {
		t.Errorf("operations = %q, want one approval", cluster.Operations)
	}
}

// activateByKeyboard presses Tab until the named element has focus, then presses Enter.
func (v *visitor) activateByKeyboard(name string) {
	v.Helper()
	text, _, _ := strings.Cut(name, ": ") // only the accessible name of an operation has its subject
	v.waitText(text)
	for range 200 {
		focused, err := chromedp.Run(v.ctx, chromedp.Evaluate[string]("(document.activeElement.ariaLabel ?? document.activeElement.innerText).trim()"))
		if err != nil {
			v.Fatal(err)
		}
		if focused == name {
			v.do(chromedp.KeyEvent(kb.Enter))
			return
		}
		v.do(chromedp.KeyEvent(kb.Tab))
	}
	v.Fatalf("cannot reach %q with the Tab key", name)
}

func TestApprovePlanWithKeyboard(t *testing.T) {
	cluster := fakecluster.Example(t.Context())
	cluster.Pull, cluster.Monitor = time.Millisecond, time.Millisecond
	v := visit(t, cluster)
	v.do(chromedp.WaitVisible("#token"))
	v.login("operator")
	v.activateByKeyboard("Review")
	v.waitText("image becomes wiki:3.0")
	v.activateByKeyboard("Approve")
	v.waitText("wiki deploys main@9c1b2aa (wiki: move to PostgreSQL 17)")
	v.activateByKeyboard("Approve")
	v.waitText("running main@9c1b2aa")
}

// stepper is a context for a simulated rollout, which sleeps between its steps. Each value sent on
// steps ends one such sleep.
type stepper struct {
	context.Context
	steps chan struct{}
}

func (s stepper) Done() <-chan struct{} { return s.steps }

func TestRolloutShowsReplicaProgress(t *testing.T) {
	cluster := fakecluster.Example(t.Context())
	cluster.Pull, cluster.Monitor = time.Hour, time.Millisecond
	v := visit(t, cluster)
	v.do(chromedp.WaitVisible("#token"))
	v.login("operator")
	v.click("shop")
	v.waitText("web.5 on")
	rollout := stepper{t.Context(), make(chan struct{})}
	t.Cleanup(func() { close(rollout.steps) })
	go cluster.Push(rollout, "shop", fakecluster.Commit{ID: "b81e004", Author: "Ana", Subject: "faster search", Services: []fakecluster.Service{
		{Name: "web", Image: "registry.example.org/shop/web:4.2", Replicas: 5},
	}})
	v.waitText("Rolling out main@b81e004")
	for _, text := range []string{"pulling 20%", "pulling 40%", "pulling 60%", "pulling 80%", "is still serving"} {
		v.waitText(text)
		rollout.steps <- struct{}{}
	}
	v.waitText("1 of 5 replicas are healthy and up to date")
	v.do(chromedp.Poll[chromedp.Void](`document.querySelectorAll(".replica.preparing progress").length === 1 && document.querySelectorAll(".replica.healthy").length === 4`))
	v.screenshot("page-rollout")
}

func TestDrainWarnsBeforeConfirmation(t *testing.T) {
	cluster := fakecluster.Example(t.Context())
	v := visit(t, cluster)
	v.do(chromedp.WaitVisible("#token"))
	v.login("operator")
	v.do(chromedp.Navigate(v.url + "/#/machines/w1"))
	v.click("Drain")
	v.waitText("shop/db.1: its volume shop/data is here")
	v.waitText("wiki/web.1: /srv/wiki")
	v.checkAccessibility("drain")
	if len(cluster.Operations) > 0 {
		t.Errorf("operations before confirmation = %q, want none", cluster.Operations)
	}
	v.confirmOperation()
	v.waitText("drained")
}

// The UI must not offer actions that the API would reject.
func TestViewerHasNoActions(t *testing.T) {
	v := visit(t, fakecluster.Example(t.Context()))
	v.do(chromedp.WaitVisible("#token"))
	v.login("viewer")
	v.click("wiki")
	v.waitText("needs approval")
	v.click("Changes")
	v.waitText("Viewing plans requires the ci role.")
	buttons, err := chromedp.Run(v.ctx, chromedp.Evaluate[int](`document.querySelectorAll("details.acts, .act button").length`))
	if err != nil || buttons > 0 {
		t.Errorf("viewer sees %d action buttons, want 0 (error: %v)", buttons, err)
	}
}

// A manager restart or a network change can interrupt module downloads.
func TestStartupRetriesFailedModuleLoad(t *testing.T) {
	v := visit(t, fakecluster.Example(t.Context()))
	v.do(chromedp.WaitVisible("#token"))
	v.failOnConsole.Store(false)
	// Chromium retries a failed request automatically, so abort all requests for one page load.
	want := v.loads.Load() + 2
	v.abortUntil.Store(want)
	v.do(chromedp.Reload())
	v.waitText("Access token")
	if got := v.loads.Load(); got != want {
		t.Errorf("page loads = %d, want %d", got, want)
	}
}

func TestFailedLazyLoadShowsError(t *testing.T) {
	v := visit(t, fakecluster.Example(t.Context()))
	v.do(chromedp.WaitVisible("#token"))
	v.login("viewer")
	v.failOnConsole.Store(false)
	v.abortUntil.Store(math.MaxInt64)
	v.click("shop")
	v.waitText("Failed to load this page")
	v.abortUntil.Store(0)
	v.do(chromedp.Click(chromedp.CSS("button.main")), chromedp.WaitVisible(".replica"))
}

func TestPersistentStartupFailureShowsError(t *testing.T) {
	v := visit(t, fakecluster.Example(t.Context()))
	v.do(chromedp.WaitVisible("#token"))
	v.failOnConsole.Store(false)
	v.abortUntil.Store(math.MaxInt64)
	v.do(chromedp.Reload())
	v.waitText("The web UI failed to start: TypeError")
	v.abortUntil.Store(0)
	v.do(chromedp.Reload())
	v.waitText("Access token")
}

func TestMalformedURLShowsOverview(t *testing.T) {
	v := visit(t, fakecluster.Example(t.Context()))
	v.do(chromedp.WaitVisible("#token"), chromedp.Navigate(v.url+"/#/%"), chromedp.Reload(), chromedp.WaitVisible("#token"))
	v.login("viewer")
}

// Stack authors control image names, commit messages and logs; none of them may be rendered as
// HTML.
func TestUserContentIsEscaped(t *testing.T) {
	const markup = `<img src=x onerror="document.title='taken'"><a href="javascript:alert(1)">x</a>`
	cluster := fakecluster.Example(t.Context())
	cluster.Run("gallery", fakecluster.Commit{ID: "6666666", Author: markup, Subject: markup, Services: []fakecluster.Service{{Name: "web", Image: markup, Replicas: 1}}}, time.Hour)
	cluster.Hold("gallery", fakecluster.Commit{ID: "7777777", Author: markup, Subject: markup}, swarm.Problem{Kind: swarm.ProblemWaiting, Text: markup})
	cluster.Log(cluster.Tasks("gallery")[0], markup)
	v := visit(t, cluster)
	v.do(chromedp.WaitVisible("#token"))
	v.login("operator")
	for _, page := range []string{"#/", "#/stacks/gallery", "#/stacks/gallery/logs", "#/stacks/gallery/history", "#/stacks/gallery/changes"} {
		v.do(chromedp.Navigate(v.url + "/" + page))
		if strings.HasSuffix(page, "history") {
			v.click("View changes in main@6666666")
			v.waitText("(not set)\t" + markup)
		}
		v.waitText("<img src=x")
		found, err := chromedp.Run(v.ctx, chromedp.Evaluate[int](`document.querySelectorAll("img, a[href^=javascript]").length + (document.title === "taken")`))
		if err != nil || found > 0 {
			t.Errorf("%s renders user content as HTML: %d matches, %v", page, found, err)
		}
	}
}
