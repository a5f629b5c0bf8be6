//go:build browser

package browser

import (
	"bufio"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/gitswarm/gitswarm/internal/testutil/fakecluster"
)

func (v *visitor) connect() {
	v.Helper()
	v.do(chromedp.Click(chromedp.CSS("#connect:enabled")))
	v.waitText("Connected to")
	v.wait(operationTimeout, `/[#$]/.test(document.querySelector(".xterm-rows").innerText)`)
}

// enter types a line into the terminal and waits for its output.
func (v *visitor) enter(line, output string) {
	v.Helper()
	for _, char := range line + kb.Enter {
		// chromedp.KeyEvent sends the character even if the page cancels the key press, unlike a keyboard.
		events := kb.Encode(char)
		down, up := *events[0], *events[len(events)-1]
		down.Text = string(char)
		for _, event := range []input.DispatchKeyEventParams{down, up} {
			if _, err := chromedp.Call(v.ctx, input.DispatchKeyEvent, event); err != nil {
				v.Fatal(err)
			}
		}
	}
	v.waitText(output)
}

// opensTerminal reports whether the current page can complete a handshake with the UI at v.url.
func (v *visitor) opensTerminal() bool {
	v.Helper()
	opened, err := chromedp.Run(v.ctx, chromedp.Evaluate[bool](fmt.Sprintf(`new Promise((done) =>
		Object.assign(new WebSocket(%q), { onopen: () => done(true), onerror: () => done(false) }))`,
		strings.Replace(v.url, "http", "ws", 1)+"/v1/terminal?target=shop/web"), chromedp.EvalAwaitPromise))
	if err != nil {
		v.Fatal(err)
	}
	return opened
}

func TestTerminalIsRefusedToViewers(t *testing.T) {
	v := visit(t, fakecluster.Example(t.Context()))
	v.do(chromedp.WaitVisible("#token"))
	v.login("viewer")
	v.do(chromedp.Navigate(v.url + "/#/terminal/shop/web"))
	v.waitText("The terminal requires the operator role.")
	v.failOnConsole.Store(false)
	if v.opensTerminal() {
		t.Error("a viewer opened a terminal")
	}
}

// Another port of the same host is the same site, so the browser sends the session cookie.
func TestTerminalIsRefusedAcrossOrigins(t *testing.T) {
	other := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<p>a shop") }))
	t.Cleanup(other.Close)
	v := visit(t, fakecluster.Example(t.Context()))
	v.do(chromedp.WaitVisible("#token"))
	v.login("operator")
	v.failOnConsole.Store(false)
	if !v.opensTerminal() {
		t.Fatal("the web UI cannot open a terminal")
	}
	v.do(chromedp.Navigate(other.URL))
	if v.opensTerminal() {
		t.Error("another origin opened a terminal")
	}
}

func (l ledger) testTerminal(t *testing.T) {
	v := l.visit(t, l.follower(t), "eva")
	v.click("Terminal")
	v.connect()
	v.enter(`echo grüße >/tmp/note; printf '\033[38;2;255;200;0m<%s src=x>\033[0m\n' img`, "<img src=x>")
	l.awaitOutput(t, "grüße", "cat", "/tmp/note")
	v.wait(operationTimeout, `[...document.querySelectorAll(".xterm-rows span")].some((span) => getComputedStyle(span).color === "rgb(255, 200, 0)")`)
	v.checkAccessibility("terminal")
	v.do(setViewport(1000, 700, false))
	v.enter(`while sleep 0.2; do echo "size $(stty size)"; done`, "size ")
	v.wait(operationTimeout, `((rows) => rows.children.length < 30 && rows.innerText.includes("size " + rows.children.length))(document.querySelector(".xterm-rows"))`)
	v.click("Events") // leaving the page ends the session
	v.waitText("close-terminal")
	events := l.run(t, "events", "ledger")
	if !regexp.MustCompile(`open-terminal task=ledger/app\S+ by eva`).MatchString(events) || strings.Contains(events, "/tmp/note") {
		t.Errorf("events must name the session, but not its input:\n%s", events)
	}

	v.click("Terminal")
	v.connect()
	v.enter(`echo $$ >/tmp/pid; echo $((6*7))saved`, "42saved")
	v.failOnConsole.Store(false)
	l.run(t, "token", "rm", "eva")
	l.awaitOutput(t, "ended", "sh", "-c", `test -d /proc/$(cat /tmp/pid) || echo ended`)
}

func (l ledger) testLocalTerminal(t *testing.T) {
	manager := l.follower(t)
	ui := exec.CommandContext(t.Context(), fmt.Sprintf("/proc/%d/exe", manager.PID()), "ui", "--no-browser", "--host", "unix://"+manager.Socket())
	ui.Stderr = t.Output()
	stdout, err := ui.StdoutPipe()
	if err == nil {
		err = ui.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ui.Wait() })
	link, err := bufio.NewReader(stdout).ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	v := &visitor{T: t}
	v.failOnConsole.Store(true)
	v.open(strings.TrimSpace(link))
	v.click("Terminal")
	v.connect()
	v.do(chromedp.KeyEvent(kb.Tab, chromedp.KeyModifiers(kb.ModifierShift)), chromedp.KeyEvent(kb.Enter))
	v.waitText("Disconnected.")
	v.connect()
	v.enter("exit 7", "The process exited with code 7.")
	v.do(chromedp.SetValue("[name=command]", "no-such-shell"))
	v.click("Connect")
	v.waitText(`"no-such-shell" not found`)
	v.waitText("exited with code 127")
	v.do(chromedp.SetValue("[name=command]", "sh -c 'open"))
	v.click("Connect")
	v.waitText("invalid command")
}
