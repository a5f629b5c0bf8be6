package router

import (
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/netip"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/previewauth"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	shopHost, apiHost, otherPreviewHost = "pr-1.shop.org", "pr-1.api.net", "pr-2.shop.org"

	evePassword = "Authorization: Basic ZXZlOnNlY3JldA==" // of sha1User
	navigation  = "Sec-Fetch-Dest: document\nSec-Fetch-Site: cross-site\nAccept: text/html"
)

// loginHarness serves pr-1, whose two stacks are on unrelated domains, and pr-2. Their application echoes
// the request, and sets the response headers that the query names.
type loginHarness struct {
	*harness
	upstream string
}

func newLoginHarness(t *testing.T) *loginHarness {
	h := &loginHarness{harness: newHarness(t), upstream: startUpstream(t, func(w http.ResponseWriter, r *http.Request) {
		for name, values := range r.URL.Query() {
			w.Header()[name] = values
		}
		fmt.Fprintln(w, "echo", r.Host+r.RequestURI)
		_ = r.Header.Write(w)
	})}
	h.table.Certificates = []Certificate{selfSignedCert(t)}
	h.table.Settings = &Settings{Access: true, PreviewSecrets: map[swarm.StackName]PreviewSecrets{}}
	h.addStack("pr-1", shopHost)
	h.addStack("pr-1", apiHost)
	h.addStack("pr-2", otherPreviewHost)
	return h
}

func keyOf(preview string) previewauth.Key { return previewauth.NewKey([]byte(preview), "") }

func (h *loginHarness) addStack(preview, host string) {
	h.addRoute(host, func(r *swarm.Route) {
		r.Steps = []swarm.RouteStep{{Auth: &swarm.AuthStep{Users: []string{sha1User}, Realm: "preview " + preview, Remove: true}}}
	}, h.upstream)
	stack := swarm.StackName(host)
	h.table.Routes[len(h.table.Routes)-1].Stack = stack
	h.table.Previews = append(h.table.Previews, swarm.AssignedPreview{Stack: stack, Source: "infra", Name: preview})
	h.table.Settings.PreviewSecrets[stack] = PreviewSecrets{Key: keyOf(preview)}
	h.apply()
}

// visitor is a client with cookies that follows redirects within the router.
type visitor struct {
	*http.Client
	t testing.TB
}

func (h *loginHarness) newVisitor() visitor {
	c := h.client(true)
	c.Jar, _ = cookiejar.New(nil)
	c.CheckRedirect = func(r *http.Request, via []*http.Request) error {
		if r.Header.Del("Referer"); r.URL.Host == "ui.org" || len(via) == 20 { // browsers do not name a redirect as the Referer
			return http.ErrUseLastResponse
		}
		return nil
	}
	return visitor{c, h.t}
}

// want sends a request and checks that the response, with its status line and headers, contains each text, or
// lacks it if it begins with "!".
func (v visitor) want(request, headers string, texts ...string) string {
	v.t.Helper()
	method, address, _ := strings.Cut(request, " ")
	req, err := http.NewRequest(method, address, nil)
	if err != nil {
		v.t.Fatal(err)
	}
	for line := range strings.Lines(headers) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), ": ")
		req.Header.Add(name, value)
	}
	resp, err := v.Do(req)
	if err != nil {
		v.t.Fatal(err)
	}
	defer resp.Body.Close()
	var got strings.Builder
	fmt.Fprintf(&got, "status %d\n", resp.StatusCode)
	_ = resp.Header.Write(&got)
	_, _ = io.Copy(&got, resp.Body)
	for _, text := range texts {
		if text, absent := strings.CutPrefix(text, "!"); strings.Contains(got.String(), text) == absent {
			v.t.Errorf("%s with %q: want %q to be present: %v, got\n%s", request, headers, text, !absent, &got)
		}
	}
	return got.String()
}

func linkTo(host, preview string, ttl time.Duration) string {
	return previewauth.LoginURL("https://"+host, keyOf(preview).Link(time.Now().Add(ttl)), "")
}

func (h *loginHarness) loggedIn() visitor {
	v := h.newVisitor()
	v.want("GET "+linkTo(shopHost, "pr-1", time.Hour), "", "echo "+shopHost+"/\n")
	return v
}

func TestLinkAdmitsToAllDomainsOfOnePreviewUntilItIsRevoked(t *testing.T) {
	h := newLoginHarness(t)
	v := h.loggedIn()
	v.want("GET https://"+apiHost+"/orders", "Authorization: Bearer own", "echo", "Authorization: Bearer own", "Cache-Control: private")
	v.want("GET https://"+otherPreviewHost, "", "status 401")
	for _, link := range []string{linkTo(otherPreviewHost, "pr-1", time.Hour), linkTo(shopHost, "pr-1", -time.Second)} {
		h.newVisitor().want("GET "+link, navigation, "status 403", "expired or was revoked", "!Set-Cookie")
	}
	stolen := v.Jar.Cookies(&url.URL{Scheme: "https", Host: shopHost})[0].String()
	h.newVisitor().want("GET https://"+shopHost, "Cookie: "+stolen, "echo")
	h.newVisitor().want("GET https://"+otherPreviewHost, "Cookie: "+stolen, "status 401")

	h.table.Settings.PreviewSecrets[shopHost] = PreviewSecrets{Key: previewauth.NewKey([]byte("pr-1"), "new salt")}
	h.apply()
	v.want("GET https://"+shopHost, "", "status 401")
	v.want("GET "+linkTo(shopHost, "pr-1", time.Hour), "", "status 403")
}

func TestPreviewCodeAndAccessLogGetNoCredential(t *testing.T) {
	h := newLoginHarness(t)
	v, page := h.loggedIn(), "GET https://"+shopHost
	v.want(page, "Cookie: cart=1; __Host-gitswarm=ui-session; theme=dark", "Cookie: cart=1; theme=dark\r", "!gitswarm")
	v.want(page, "Authorization: Bearer own\n"+evePassword+"\nGitswarm-Preview-Password: secret", "Bearer own", "!Basic", "!secret", "!Cookie")
	v.want(page, "Authorization: Basic YXBwOnVzZXI=", "Basic YXBwOnVzZXI=")
	forged := url.Values{"Set-Cookie": {"__Host-gitswarm-preview=x; Path=/; Secure", "=__Host-gitswarm-preview=x", "cart=2"}, "Nel": {"{}"}}
	v.want(page+"/?"+forged.Encode(), "", "Set-Cookie: cart=2", "!Set-Cookie: __Host", "!Set-Cookie: =", "!Nel:")

	// The pull request chooses the rules, so whether one matches must not depend on a credential.
	rule := &h.table.Routes[0].Route.Rule
	*rule = swarm.RouteRule{Match: swarm.MatchAll, Rules: []swarm.RouteRule{*rule, {Match: swarm.MatchHeadRE, Name: "Cookie", Values: []string{"gitswarm-preview=A"}}}}
	h.apply()
	v.want(page, "", "status 404")
	v.want("GET "+linkTo(shopHost, "pr-1", time.Hour)+"&to=/.gitswarm/worker.js", "", "status 200") // although no route has the path
	v.want("GET "+linkTo("removed.shop.org", "pr-1", time.Hour), "", "status 404")

	records, _ := h.accessLog.drain()
	var logged []byte
	for _, record := range records {
		logged = append(logged, record.Text...)
	}
	if text := string(logged); !strings.Contains(text, previewauth.LoginPath) || strings.Contains(text, "token") {
		t.Errorf("access log: %s", text)
	}
}

func TestPasswordWorksAsBasicAuthAndAsAHeader(t *testing.T) {
	h := newLoginHarness(t)
	page := "GET https://" + otherPreviewHost + "/cart?a=b"
	h.newVisitor().want(page, "", "status 401", `Basic realm="preview pr-2"`, "gitswarm preview share pr-2")
	h.newVisitor().want(page, navigation, "status 401", "Basic realm", "<code>gitswarm preview share pr-2</code>")
	h.newVisitor().want(page, "Sec-Fetch-Site: same-origin\nSec-Fetch-Dest: empty", "status 401", "!Basic realm")
	h.newVisitor().want(page, evePassword, "echo", "!Authorization")
	h.newVisitor().want(page, "Gitswarm-Preview-Password: secret\nAuthorization: Bearer own", "echo", "Bearer own", "!secret")
	h.newVisitor().want(page, "Gitswarm-Preview-Password: wrong", "status 401")

	browser := h.newVisitor()
	browser.want("GET https://"+otherPreviewHost+"/.gitswarm/login?to=/cart", navigation+"\n"+evePassword, "echo "+otherPreviewHost+"/cart")
	browser.want(page, "Authorization: Bearer own", "Bearer own")
	browser.Jar = nil
	browser.want("GET https://"+otherPreviewHost+"/.gitswarm/login", navigation+"\n"+evePassword, "needs cookies")

	for _, lose := range []func(){func() { h.table.Settings.PreviewSecrets = nil }, func() { h.table.Previews = nil }} {
		lose()
		h.apply()
		h.newVisitor().want(page, navigation, "status 401", "Basic realm")
		h.newVisitor().want(page, navigation+"\nCookie: __Host-gitswarm-preview=x\n"+evePassword, "echo", "!Authorization", "!gitswarm")
	}
}

func TestOtherSitesCannotUseALogin(t *testing.T) {
	h := newLoginHarness(t)
	for _, c := range []struct{ method, headers, want string }{
		{"POST", "Sec-Fetch-Site: same-origin\nOrigin: null", "echo"},
		{"POST", "Sec-Fetch-Site: cross-site\nOrigin: https://" + shopHost, "echo"},
		{"GET", "Sec-Fetch-Site: cross-site\nSec-Fetch-Dest: image\nReferer: https://" + shopHost + "/", "echo"},
		{"GET", "Origin: https://" + shopHost, "echo"}, // as in a WebSocket handshake
		{"GET", "Origin: https://" + otherPreviewHost, "status 403"},
		{"GET", "Origin: http://" + shopHost, "status 403"},
		{"GET", navigation, "status 200"},
		{"POST", navigation + "\nOrigin: https://example.net", "status 403"},
		{"GET", "Sec-Fetch-Site: same-site\nSec-Fetch-Dest: script", "status 403"},
		{"GET", "Sec-Fetch-Site: same-site\nSec-Fetch-Dest: iframe\nReferer: https://" + otherPreviewHost, "status 403"},
	} {
		h.loggedIn().want(c.method+" https://"+apiHost, c.headers, c.want)
		h.newVisitor().want(c.method+" https://"+apiHost, c.headers+"\n"+evePassword, c.want)
		h.newVisitor().want(c.method+" https://"+apiHost, c.headers, "status 401")
	}
}

func TestLoginRedirectsOnlyWithinThePreview(t *testing.T) {
	h := newLoginHarness(t)
	h.addStack("pr-1", "*."+shopHost)
	v := h.loggedIn()
	v.CheckRedirect = h.client(true).CheckRedirect
	for _, query := range []string{
		"to=//example.net", "to=/%5Cexample.net", "to=/%09/example.net", "to=https://example.net",
		"via=example.net", "via=" + otherPreviewHost, "via=localhost/." + shopHost,
	} {
		v.want("GET https://"+shopHost+"/.gitswarm/login?"+query, navigation, "Location: /\r")
	}
	v.want("GET https://"+shopHost+":443/.gitswarm/login?via=ana."+shopHost, navigation, "Location: https://ana."+shopHost+":443/.gitswarm/login?token=")
}

func TestDomainOfALaterCommitIsCoveredByTheLogin(t *testing.T) {
	h := newLoginHarness(t)
	v, page := h.newVisitor(), "GET https://"+shopHost
	v.want("GET "+linkTo(shopHost, "pr-1", time.Hour), navigation, `"extend":["`+apiHost+`"]`, "!token=")
	v.want(page, navigation, "echo")

	h.addStack("pr-1", "pr-1.docs.com")
	v.want("GET https://pr-1.docs.com/a", navigation, "status 401", `"search":["`+apiHost+`","`+shopHost+`"]`, "!Basic realm")
	v.want("GET https://pr-1.docs.com/.gitswarm/login?to=/a&via="+apiHost+","+shopHost+",pr-1.docs.com", navigation, `"extend"`)
	v.want("GET https://pr-1.docs.com/a", navigation, "echo pr-1.docs.com/a")
	v.want(page, navigation, `"extend":["`+apiHost+`","pr-1.docs.com"]`)

	v.CheckRedirect = h.client(true).CheckRedirect
	v.want("GET "+linkTo(apiHost, "pr-1", time.Hour), "Sec-Fetch-Site: cross-site\nSec-Fetch-Dest: empty", "SameSite=None; Partitioned; HttpOnly")
}

func TestSingleSignOnSendsOnlyBrowsersToTheWebUI(t *testing.T) {
	h := newLoginHarness(t)
	h.table.Previews[2].Access.SignOn = "https://ui.org/#/open"
	h.apply()
	v, origin := h.newVisitor(), "https://"+otherPreviewHost
	v.want("GET "+origin+"/a?b", navigation, "Location: https://ui.org/#/open?name=pr-2&source=infra&url="+url.QueryEscape(origin+"/a?b"))
	v.want("GET "+origin, navigation+"\nAuthorization: Basic YXBwOnVzZXI=", "Location: https://ui.org/") // the application's own
	v.want("GET "+origin, "", "status 401", "Basic realm")
	v.want("GET "+origin+"/.gitswarm/login", navigation, "status 401", "Basic realm")
	ticket := keyOf("pr-2").Ticket(otherPreviewHost, time.Now(), previewauth.Login{Until: time.Now().Add(time.Hour)})
	v.want("GET "+previewauth.LoginURL(origin, ticket, "/a?b"), navigation, "echo "+otherPreviewHost+"/a?b\n", "!"+ticket)
}

func TestOnlyAPreviewsOwnContainersNeedNoLogin(t *testing.T) {
	h := newLoginHarness(t)
	h.table.Settings.Containers = []netip.Prefix{netip.MustParsePrefix("127.0.0.1/24")}
	h.table.Settings.PreviewSecrets[shopHost] = PreviewSecrets{Containers: []netip.Addr{netip.MustParseAddr("127.0.0.1")}}
	h.table.Settings.PreviewSecrets[otherPreviewHost] = PreviewSecrets{Containers: []netip.Addr{netip.MustParseAddr("127.0.0.2")}}
	h.apply()
	h.newVisitor().want("GET https://"+shopHost, "Authorization: Bearer own", "Bearer own")
	h.newVisitor().want("GET https://"+otherPreviewHost, "X-Forwarded-For: 127.0.0.2", "status 401")
}

func TestAPIThatAllowsAnyOriginStaysReadableWithTheLoginCookie(t *testing.T) {
	h := newLoginHarness(t)
	anyOrigin := url.Values{"Access-Control-Allow-Origin": {"*"}, "Access-Control-Expose-Headers": {"*"}, "Total": {"3"}}
	api, origin := "https://"+apiHost+"/?", "Origin: https://"+shopHost
	h.loggedIn().want("GET "+api+anyOrigin.Encode(), origin, "Allow-"+origin, "Allow-Credentials: true", ",Total")
	h.loggedIn().want("GET "+api, origin, "echo", "!Allow-Origin")

	steps := &h.table.Routes[1].Route.Steps
	*steps = append(*steps, swarm.RouteStep{Headers: &swarm.HeadersStep{Origins: &swarm.CrossOrigins{Origins: []string{"*"}, Methods: []string{"*"}, Headers: []string{"*"}}}})
	h.apply()
	const asks = "\nAccess-Control-Request-Method: PUT\nAccess-Control-Request-Headers: authorization"
	h.newVisitor().want("OPTIONS "+api, origin+asks, "Allow-"+origin, "Allow-Methods: PUT", "Allow-Headers: authorization", "!echo")
	h.newVisitor().want("OPTIONS "+api, "Origin: https://example.net"+asks, "Allow-Origin: *", "!Credentials")
}

func TestLoginDoesNotWakeAnIdlePreview(t *testing.T) {
	h := newLoginHarness(t)
	h.table.Targets[0].Idling, h.table.Targets[0].Replicas = swarm.IsIdle, nil
	h.apply()
	v, page := h.newVisitor(), "https://"+shopHost
	v.want("GET "+page, navigation, "status 401")
	v.want("GET "+page+"/.gitswarm/worker.js", "", "status 200")
	v.want("GET "+linkTo(shopHost, "pr-2", time.Hour), "", "status 403")
	v.want("OPTIONS "+page, "Origin: https://"+apiHost+"\nAccess-Control-Request-Method: PUT", "status 200")
	if woken := h.previewsToWake(); len(woken) > 0 {
		t.Errorf("woke %v", woken)
	}
}

func TestSharedCachesMayNotStoreTheResponsesOfAPreview(t *testing.T) {
	h := newLoginHarness(t)
	const request = "GET https://" + shopHost + "/?Cache-Control=public&CDN-Cache-Control=max-age%3D9&Surrogate-Control=max-age%3D9"
	h.loggedIn().want(request, "", "echo", "Cache-Control: private", "!: max-age=9")
	h.newVisitor().want(request, evePassword, "echo", "Cache-Control: private", "!: max-age=9")
}
