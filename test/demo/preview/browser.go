package main

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/chromedp/chromedp"

	"github.com/gitswarm/gitswarm/internal/testutil/gitea"
	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// A browser is a Chromium with a new profile. It finds every domain at the cluster's reverse proxy, and
// blocks third-party cookies, as Safari and Firefox do.
type browser struct {
	*stage
	tab context.Context //nolint:containedctx // chromedp identifies a tab by its context
}

// browse calls visit with a new browser.
func (s *stage) browse(ctx context.Context, visit func(*browser) error) error {
	dir, err := os.MkdirTemp(s.Lab.Dir, "chromium-")
	if err != nil {
		return err
	}
	options := []chromedp.ExecAllocatorOption{
		chromedp.Headless, chromedp.DisableGPU, chromedp.NoFirstRun, chromedp.IgnoreCertErrors, chromedp.UserDataDir(dir),
		chromedp.NoSandbox, // the demo runs as root
		chromedp.Env("HOME=" + dir), chromedp.Flag("host-resolver-rules", "MAP * "+s.https+", EXCLUDE 127.0.0.1"),
	}
	for _, flag := range []string{"test-third-party-cookie-phaseout", "no-proxy-server", "disable-quic", "disable-background-networking", "disable-component-update"} {
		options = append(options, chromedp.Flag(flag, true))
	}
	ctx, stop := chromedp.NewExecAllocator(ctx, options...)
	defer stop()
	tab, closeTab := chromedp.NewContext(ctx)
	defer closeTab()
	if err := chromedp.Do(tab, chromedp.Navigate("about:blank")); err != nil {
		return fmt.Errorf("start Chromium, which is in the Debian package chromium: %w", err)
	}
	return visit(&browser{s, tab})
}

// await runs a JavaScript expression until it is true. It continues across redirects and reloads.
func (b *browser) await(desc, expression string) error {
	err := lab.Poll(b.tab, waitTimeout, desc, func() bool {
		done, _ := chromedp.Run(b.tab, chromedp.Evaluate[bool](expression)) // fails during a navigation
		return done
	})
	if err != nil {
		return fmt.Errorf("%w; the browser shows:\n%s", err, b.text())
	}
	return nil
}

func (b *browser) text() string {
	text, _ := chromedp.Run(b.tab, chromedp.Evaluate[string]("location.href + '\\n' + document.body.innerText"))
	return text
}

func (b *browser) sees(text string) error {
	return b.await("the page shows "+text, fmt.Sprintf("!window.isLeaving && document.body.innerText.includes(%q)", text))
}

// open opens a URL and waits for a text.
func (b *browser) open(url, text string) error {
	if err := b.await("the browser opens "+url, fmt.Sprintf("location.assign(%q), window.isLeaving = true", url)); err != nil {
		return err
	}
	return b.sees(text)
}

// click follows the link or presses the button with the given label, and waits for a text.
func (b *browser) click(label, text string) error {
	b.Say("the reviewer clicks on %q", label)
	const script = `[...document.querySelectorAll("a, button")].some((e) => e.innerText.trim() === %q && (e.target = "", e.click(), window.isLeaving = true))`
	if err := b.await("the page has "+label, fmt.Sprintf(script, label)); err != nil {
		return err
	}
	return b.sees(text)
}

// signIn fills in Gitea's login form, and waits for a text.
func (b *browser) signIn(password, text string) error {
	const script = `user_name.value = %q, password.value = %q, password.form.submit(), window.isLeaving = true`
	if err := b.await("Gitea asks for a login", fmt.Sprintf(script, gitea.User, password)); err != nil {
		return err
	}
	return b.sees(text)
}

// show prints the page.
func (b *browser) show() {
	for line := range strings.Lines(b.text()) {
		if line = strings.TrimSpace(line); line != "" {
			b.Say("  > %s", line)
		}
	}
}
