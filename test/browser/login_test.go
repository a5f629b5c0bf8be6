//go:build browser

package browser

import (
	"crypto/rand"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/gitswarm/gitswarm/internal/testutil/fakecluster"
	"github.com/gitswarm/gitswarm/internal/testutil/gitea"
	"github.com/gitswarm/gitswarm/swarm"
)

// forge is a Gitea server behind a TLS proxy, with a password set for gitea.User.
type forge struct {
	*gitea.Server
	proxy    *httptest.Server
	password string
}

func startForge(t *testing.T) *forge {
	t.Helper()
	var inner http.Handler
	f := &forge{password: rand.Text(), proxy: httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { inner.ServeHTTP(w, r) }))}
	t.Cleanup(f.proxy.Close)
	var err error
	if f.Server, err = gitea.StartBehind(t.Context(), t.TempDir(), "stacks", f.proxy.URL); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := f.Close(); err != nil {
			t.Error(err)
		}
	})
	upstream, err := url.Parse(f.URL)
	if err != nil {
		t.Fatal(err)
	}
	inner = &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(upstream)
		r.Out.Host = r.In.Host
		r.SetXForwarded()
	}}
	if err := f.SetPassword(t.Context(), gitea.User, f.password); err != nil {
		t.Fatal(err)
	}
	return f
}

// adminRequest calls the API as an admin, to grant or revoke the Gitea user's access.
func (v *visitor) adminRequest(method, path, body string) {
	v.Helper()
	request := httptest.NewRequest(method, path, strings.NewReader(body))
	request.Header.Set("Content-Type", "application/json")
	resp := httptest.NewRecorder()
	v.api.ServeHTTP(resp, request)
	if resp.Code != http.StatusOK {
		v.Fatalf("%s %s: %s", method, path, resp.Body)
	}
}

// TestOIDCLoginWithGitea logs in through a real Gitea server while requests alternate between two
// managers.
func TestOIDCLoginWithGitea(t *testing.T) {
	f := startForge(t)
	cluster := fakecluster.Example(t.Context())
	cluster.Forges = f.proxy.Client().Transport
	var application gitea.Application
	if err := f.Register(t.Context(), &application, "https://elsewhere.example.org/login/callback"); err != nil {
		t.Fatal(err)
	}
	cluster.Login = swarm.LoginSettings{Issuer: f.proxy.URL, Client: application.ID, Secret: application.Secret}
	v := visitManagers(t, cluster, 2)
	loginButton := "Log in with " + strings.TrimPrefix(f.proxy.URL, "https://")
	v.waitText(loginButton)
	v.checkAccessibility("OIDC login")
	v.failOnConsole.Store(false) // ignore console errors from Gitea's pages

	v.click(loginButton)
	v.waitText("Password")
	v.do(chromedp.WaitVisible("#user_name"), chromedp.SetValue("#user_name", gitea.User), chromedp.SetValue("#password", f.password), chromedp.Submit("#password"))
	v.waitText("Unregistered Redirect URI")
	v.do(chromedp.Navigate(v.url))
	v.waitText("ask an admin to register " + v.url + "/login/callback with it")

	if err := f.Register(t.Context(), &application, v.url+"/login/callback"); err != nil {
		t.Fatal(err)
	}
	v.click(loginButton)
	v.waitText("Authorize Application")
	v.click("Authorize Application")
	v.waitText("the OpenID provider rejected the cluster's client ID or secret")
	cluster.Login.Secret = application.Secret
	v.click(loginButton)
	v.waitText("no rule grants you access to this cluster: team@example.org")

	v.adminRequest(http.MethodPost, "/v1/tokens/people", `{"kind":"domain","value":"example.org","role":"operator"}`)
	v.do(chromedp.Navigate(v.url + "/#/stacks/shop"))
	v.click(loginButton)
	v.waitText("web.1 on")
	v.waitText("team@example.org")
	v.failOnConsole.Store(true)

	v.click("Log out")
	v.waitText("Access token")
	v.click(loginButton)
	v.waitText("web.1 on")
	v.adminRequest(http.MethodDelete, "/v1/tokens/domain:example.org", "")
	v.waitText("Access token")
}

func TestTokenLoginWorksWhileProviderIsDown(t *testing.T) {
	provider := httptest.NewTLSServer(http.NotFoundHandler())
	provider.Close()
	cluster := fakecluster.Example(t.Context())
	cluster.Login = swarm.LoginSettings{Issuer: provider.URL, Client: "gitswarm"}
	v := visit(t, cluster)
	v.click("Log in with " + strings.TrimPrefix(provider.URL, "https://"))
	v.waitText("the OpenID provider is not responding")
	v.login("viewer")
}
