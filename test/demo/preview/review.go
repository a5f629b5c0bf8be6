package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/testutil/gitea"
)

const (
	portalDone = "all calls are done"
	refused    = "This link has expired or was revoked"
	uiDomain   = "gitswarm.example.com"
)

// portal returns the files of a stack whose page and API are on unrelated domains.
func portal(moreHosts string) map[string]string {
	return map[string]string{"portal/compose.yaml": `services:
  web:
    image: registry.example.org/portal:1
    deploy: {update_config: {monitor: 0s}}
    x-gitswarm: {http: {host: [portal.example.org, api.example.net` + moreHosts + `], port: 8080}}
`}
}

// A review is the visit of a pull request's preview by someone who has only a browser.
type review struct {
	*stage
	number         int
	name, url      string // of the preview
	password, link string
}

// reviewInBrowser lets a reviewer in by a share link, by the password and by single sign-on.
func (s *stage) reviewInBrowser(ctx context.Context) (err error) {
	s.Say("act 5: in a private repository, a reviewer without the CLI opens a preview with two domains")
	if err := s.forge.Call(ctx, http.MethodPatch, s.forge.RepoPath(""), map[string]bool{"private": true}, nil); err != nil {
		return err
	}
	r := &review{stage: s}
	if r.number, _, err = s.openPullRequest(ctx, pullRequest{"portal", "Add the customer portal", "Its page calls the API.", portal("")}); err != nil {
		return err
	}
	r.name = fmt.Sprintf("pr-%d", r.number)
	r.url = "https://" + r.name + ".portal.example.org"
	if err := s.waitForComment(ctx, r.number, "the comment has the URL", "The preview is running"); err != nil {
		return err
	}
	var preview control.Preview
	if err := s.runJSON(ctx, &preview, "preview", "inspect", r.name); err != nil {
		return err
	}
	r.password = preview.Password
	for _, visit := range []func(context.Context, *browser) error{r.byLink, r.byPassword, r.bySingleSignOn} {
		if err := s.browse(ctx, func(b *browser) error { return visit(ctx, b) }); err != nil {
			return err
		}
	}
	return r.checkLogs(ctx)
}

func (r *review) byLink(ctx context.Context, b *browser) error {
	return inOrder(
		func() error { return r.share(ctx) },
		func() error { return b.open(r.link, portalDone) },
		func() error { return r.checkPortal(b) },
		func() error { return r.addDomain(b) },
		func() error { return r.expireAndRevoke(ctx, b) },
	)
}

func (r *review) addDomain(b *browser) error {
	r.Say("a later commit adds a third domain, which needs no new login")
	commit, err := r.repo.Propose("portal", "Add the manual", portal(", manual.example.com"))
	if err != nil {
		return err
	}
	if err := r.waitForComment(b.tab, r.number, "the preview follows", "The preview is running", "It serves `"+commit[:7]+"`"); err != nil {
		return err
	}
	return b.open("https://"+r.name+".manual.example.com/echo", "echo of GET")
}

func (r *review) share(ctx context.Context, args ...string) error {
	output, err := r.Command(ctx, 0, append([]string{"preview", "share", r.name}, args...)...)
	r.link = regexp.MustCompile(regexp.QuoteMeta(r.url) + `\S+`).FindString(output)
	return err
}

func (r *review) expireAndRevoke(ctx context.Context, b *browser) error {
	share := func(args ...string) error { return r.share(ctx, args...) }
	var valid string
	return inOrder(
		func() error { return share("--ttl", "1s") },
		func() error {
			return r.until(ctx, "the link expires", func() bool { return b.open(r.link, "\n") == nil && strings.Contains(b.text(), refused) })
		},
		func() error { b.show(); return share() },
		func() error { valid = r.link; return b.open(valid, portalDone) },
		func() error { return share("--revoke") },
		func() error {
			return b.await("the open page is logged out", `fetch("/echo").then((response) => { window.result = response.status }), window.result === 401`)
		},
		func() error { r.Mark("the reviewer's session has ended"); return b.open(valid, refused) },
		func() error { r.Mark("the revoked link is refused"); return nil },
	)
}

func (r *review) byPassword(_ context.Context, b *browser) error {
	r.Say("in another browser, the password logs in to both domains")
	withPassword := strings.Replace(r.url, "//", "//preview:"+r.password+"@", 1) // a headless browser has no dialog
	return inOrder(
		func() error { return b.open(withPassword, portalDone) },
		func() error { return r.checkPortal(b) },
	)
}

func (r *review) bySingleSignOn(ctx context.Context, b *browser) error {
	r.Say("act 6: with single sign-on, a viewer opens the plain URL")
	password := rand.Text()
	var application gitea.Application
	err := errors.Join(r.provider.SetPassword(ctx, gitea.User, password), r.provider.Register(ctx, &application, "https://"+uiDomain+"/login/callback"))
	if err != nil {
		return err
	}
	set := r.Lab.CLI(ctx, "cluster", "set", "--api-domain", uiDomain, "--oidc-issuer", r.provider.front.URL, "--oidc-client-id", application.ID, "--oidc-client-secret", "-")
	set.Stdin = strings.NewReader(application.Secret)
	r.Say("$ gitswarm %s", strings.Join(set.Args[1:], " "))
	if output, err := set.CombinedOutput(); err != nil {
		return fmt.Errorf("gitswarm cluster set: %w: %s", err, output)
	}
	return inOrder(
		func() error {
			return r.until(ctx, "https://"+uiDomain+" serves the web UI", func() bool { return r.get(ctx, uiDomain, "") != "" })
		},
		func() error { return b.open(r.url+"/?tab=orders", "Password") },
		func() error { return b.signIn(password, "Authorize Application") },
		func() error { return b.click("Authorize Application", "no rule grants you access") },
		func() error {
			r.Mark("without a trust rule, the user is refused")
			_, err := r.Command(ctx, 0, "user", "trust", "domain", "example.org", "--role", "viewer", "--source", r.source, "--force")
			return err
		},
		func() error { return b.open(r.url+"/?tab=orders", portalDone) },
		func() error { return b.sees("the page sees: " + r.url + "/?tab=orders ") },
		func() error { return r.checkPortal(b) },
	)
}

// checkPortal checks that each call of the page has reached the application, with the page's own token.
func (r *review) checkPortal(b *browser) error {
	b.show()
	text := b.text()
	if strings.Count(text, "echo of") != 4 || strings.Count(text, "Bearer token-of-the-page") != 3 {
		return errors.New("a call of the page has failed")
	}
	return r.checkNoCredential("the page", strings.ReplaceAll(text, "__Host-gitswarm-preview-domains=", "")) // a checksum of host names
}

// checkLogs checks every request that the application has received, and the access log.
func (r *review) checkLogs(ctx context.Context) error {
	for _, flag := range []string{"--timestamps", "--access"} {
		text, _ := r.Lab.Run(ctx, "logs", flag, r.name+"-portal")
		if !strings.Contains(text, "/socket") {
			return fmt.Errorf("gitswarm logs %s lacks the page's requests: %s", flag, text)
		}
		if err := r.checkNoCredential("gitswarm logs "+flag, text); err != nil {
			return err
		}
	}
	return nil
}

func (r *review) checkNoCredential(where, text string) error {
	if found := regexp.MustCompile(`(?i).*(gitswarm-preview|__Host-|token=|Basic |GSWEB|` + r.password + `).*`).FindString(text); found != "" {
		return fmt.Errorf("%s shows a credential: %s", where, found)
	}
	r.Mark("%s shows no cookie, link, ticket or password", where)
	return nil
}

// inOrder runs steps until one fails.
func inOrder(steps ...func() error) error {
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}
