package router

import (
	"cmp"
	"crypto/sha256"
	_ "embed" // of the scripts
	"encoding/base64"
	"encoding/json"
	"fmt"
	"html"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/previewauth"
)

// The login's paths and pages. DESIGN.md describes the flow.

const (
	workerPath = "/.gitswarm/worker.js"

	viaParameter   = "via"   // the hosts that the client visits next, separated by commas
	checkParameter = "check" // the client has just been given a cookie

	// maxVia keeps a tour of hosts within the 20 redirects that browsers follow.
	maxVia = 12
)

var (
	//go:embed preview_login.js
	loginScript string
	//go:embed preview_worker.js
	workerScript string
)

// serveLogin serves the paths that the login reserves, and returns nil for others.
func (v *previewVisitor) serveLogin(x *exchange) *response {
	switch {
	case x.matchPath != previewauth.LoginPath && x.matchPath != workerPath:
		return nil
	case x.secure != v.route.TLS:
		return loginPage(x, http.StatusForbidden, loginText{Title: "This link has the wrong scheme", Text: "Use the URL that `gitswarm preview ls` shows."})
	case x.matchPath == workerPath:
		resp := withBody(textResponse(http.StatusOK, ""), "text/javascript; charset=utf-8", workerScript)
		resp.Fields.Add("Service-Worker-Allowed", "/")
		return resp
	}
	query, _ := url.ParseQuery(strings.TrimPrefix(x.query, "?")) // an invalid parameter counts as missing
	login, isNew := v.session, true
	switch {
	case query.Has(previewauth.TokenParameter):
		var valid bool
		if login, valid = v.Key.Redeem(query.Get(previewauth.TokenParameter), x.hostName, time.Now()); !valid || !login.Admitted(v.Access.Users) {
			return v.refuseToken(x)
		}
	case login.Until.IsZero() && (v.hasPassword || v.hasHeader) && len(v.Key) > 0 && !query.Has(checkParameter):
		login.Until = time.Now().Add(previewauth.SessionTTL)
	default:
		isNew = false
	}
	resp := v.continueLogin(x, query, login, isNew)
	if isNew {
		resp.Fields.Add("Set-Cookie", x.loginCookie(sessionCookie, v.Key.Session(x.hostName, login), time.Until(login.Until))+"; HttpOnly")
	}
	return resp
}

// continueLogin returns the next step for a client with the given login, which is zero if it has none.
// A URL with a token always leads to a redirect, so no page can find the token in its address or Referer.
func (v *previewVisitor) continueLogin(x *exchange, query url.Values, login previewauth.Login, isNew bool) *response {
	end := login.Until
	to, next := query.Get(previewauth.ReturnParameter), url.Values{}
	if isLocalPath(to) {
		next.Set(previewauth.ReturnParameter, to)
	} else {
		to = ""
	}
	via := strings.Split(query.Get(viaParameter), ",")
	if isNew && !query.Has(viaParameter) && !x.isNavigation() { // it runs no script that could reach the other hosts
		if via = v.tour(x); len(via) > 0 {
			via = append(via, x.hostName)
		}
	}
	via = slices.DeleteFunc(via[:min(len(via), maxVia+1)], func(host string) bool { return !v.hasHost(x, host) })
	switch {
	case len(via) > 0:
		next.Set(viaParameter, strings.Join(via[1:], ","))
		if !end.IsZero() {
			next.Set(previewauth.TokenParameter, v.Key.Ticket(via[0], time.Now(), login))
		}
		return loginRedirect(x.originOf(via[0]) + previewauth.LoginPath + "?" + next.Encode())
	case isNew:
		next.Set(checkParameter, "")
		return loginRedirect(previewauth.LoginPath + "?" + next.Encode())
	case end.IsZero() && query.Has(checkParameter):
		return loginPage(x, http.StatusForbidden, loginText{Title: "This preview needs cookies", Text: "Allow cookies for " + x.hostName + ", and open the link again."})
	case !end.IsZero(), v.hasPassword:
		return loginRedirect(cmp.Or(to, "/"))
	case to != "" && v.Access.SignOn != "":
		return v.signOn(x, to)
	}
	return v.challenge(x)
}

// tour returns the other hosts at which a client can look for a session or leave one.
func (v *previewVisitor) tour(x *exchange) []string {
	hosts := slices.DeleteFunc(v.otherHosts(x), func(host string) bool { return host[0] == '.' })
	return hosts[:min(len(hosts), maxVia)]
}

// askForLogin responds to a visitor without a login.
func (v *previewVisitor) askForLogin(x *exchange) *response {
	to := x.path + x.query
	switch {
	case len(v.Key) == 0, x.secure != v.route.TLS, !isLocalPath(to):
	case x.isNavigation():
		hosts := v.tour(x)
		if from, err := url.Parse(x.Fields.Get("Referer")); err == nil && from.Hostname() != x.hostName && v.hasHost(x, from.Hostname()) {
			hosts = []string{from.Hostname()} // a wildcard's hosts are known only this way
		}
		if len(hosts) > 0 {
			return v.scriptPage(x, http.StatusUnauthorized, loginTask{Search: hosts})
		}
		// A browser that is asked for the password there does not send it with the application's requests.
		return loginRedirect(previewauth.LoginPath + "?" + url.Values{previewauth.ReturnParameter: {to}}.Encode())
	case x.fromBrowser() && v.Access.SignOn != "" && !x.Fields.Has("Sec-Fetch-Dest") && !x.Fields.Has("Authorization"):
		return v.signOn(x, to)
	}
	return v.challenge(x)
}

// extendToOtherDomains returns a page that logs the browser in to the preview's other domains, or nil if it
// has done so for the current session and domains.
func (v *previewVisitor) extendToOtherDomains(x *exchange) *response {
	hosts := v.otherHosts(x)
	sum := sha256.Sum256([]byte(v.Key.Session(x.hostName, v.session) + " " + strings.Join(hosts, " ")))
	done := base64.RawURLEncoding.EncodeToString(sum[:9])
	if len(hosts) == 0 || slices.Contains(v.domains, done) {
		return nil
	}
	resp := v.scriptPage(x, http.StatusOK, loginTask{Extend: hosts, Done: x.loginCookie(domainsCookie, done, time.Until(v.session.Until))})
	resp.Fields.Add("Set-Cookie", x.loginCookie(domainsCookie, done, retryDomainsAfter))
	return resp
}

// retryDomainsAfter is when a browser tries again that could not reach all domains, for example because one
// had no certificate yet.
const retryDomainsAfter = 5 * time.Minute

func (v *previewVisitor) signOn(x *exchange, to string) *response {
	query := url.Values{"source": {string(v.Source)}, "name": {v.Name}, "url": {x.originOf(x.hostName) + to}}
	return loginRedirect(v.Access.SignOn + "?" + query.Encode())
}

// challenge asks for the password, except of a page's own requests, for which the browser would open a dialog.
func (v *previewVisitor) challenge(x *exchange) *response {
	resp := loginPage(x, http.StatusUnauthorized, loginText{
		Title: "Preview " + v.Name + " needs a login",
		Text: "Open it with the link in its pull request, or ask a developer to run `gitswarm preview share " + v.Name + "`. " +
			"If you have its password, log in as the user `preview`, or send the password in the header `" + passwordHeader + "`.",
	})
	if !x.Fields.Has("Sec-Fetch-Site") || x.isNavigation() || len(v.Key) == 0 {
		resp.Fields.Add("WWW-Authenticate", v.route.login.challenge())
	}
	return resp
}

func (v *previewVisitor) refuseToken(x *exchange) *response {
	if len(v.Key) == 0 {
		return loginPage(x, http.StatusForbidden, loginText{Title: "This link cannot be checked yet", Text: "The node is waiting for the cluster's managers. Try again in a moment."})
	}
	return loginPage(x, http.StatusForbidden, loginText{
		Title: "This link has expired or was revoked",
		Text:  "Look for a new one in the pull request, or ask a developer to run `gitswarm preview share " + v.Name + "`.",
	})
}

// isLocalPath reports whether a redirect to the text stays on the host. Browsers read a backslash as a
// slash, and skip tabs.
func isLocalPath(to string) bool {
	return strings.HasPrefix(to, "/") && !strings.HasPrefix(to, "//") && !strings.HasPrefix(to, `/\`) && to == stripControl(to)
}

// originOf returns the origin of host, with the scheme and port that the client uses.
func (x *exchange) originOf(host string) string {
	if _, port := splitPort(x.Host); port != "" {
		host += ":" + port
	}
	return x.scheme() + "://" + host
}

// loginCookie returns a Set-Cookie value. A page of another site can only store a partitioned cookie (CHIPS),
// which the browser then sends only for that site.
func (x *exchange) loginCookie(name, value string, ttl time.Duration) string {
	cookie := fmt.Sprintf("%s=%s; Path=/; Max-Age=%d", x.cookieName(name), value, ttl/time.Second+1)
	switch {
	case !x.secure:
		return cookie + "; SameSite=Lax"
	case x.Fields.Get("Sec-Fetch-Site") == "cross-site" && !x.isNavigation():
		return cookie + "; Secure; SameSite=None; Partitioned"
	}
	return cookie + "; Secure; SameSite=Lax"
}

func loginRedirect(location string) *response {
	resp := withBody(textResponse(http.StatusSeeOther, ""), "text/plain", "")
	resp.Fields.Add("Location", location)
	return resp
}

// loginTask is the input of preview_login.js.
type loginTask struct {
	Search []string `json:"search,omitempty"` // hosts that may have a session
	Extend []string `json:"extend,omitempty"` // hosts that need one
	Done   string   `json:"done,omitempty"`   // the cookie to set once they all have
}

func (v *previewVisitor) scriptPage(x *exchange, status int, task loginTask) *response {
	return loginPage(x, status, loginText{Title: "Opening preview " + v.Name, Text: "If this page stays, allow JavaScript or open `" + previewauth.LoginPath + "`.", Task: &task})
}

// loginText is the content of a page of the login. Backticks in Text enclose code.
type loginText struct {
	Title, Text string
	Task        *loginTask
}

const loginHTML = `<!doctype html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width"><meta name="color-scheme" content="light dark">
<link rel="icon" href="data:,"><title>%[1]s</title></head>
<body style="font: 16px/1.5 system-ui, sans-serif; max-width: 36em; margin: 15vh auto; padding: 0 1em"><h1>%[1]s</h1><p>%[2]s</p>%[3]s</body></html>
`

// loginPage returns a page for browsers, and plain text for other clients.
func loginPage(x *exchange, status int, content loginText) *response {
	resp := textResponse(status, "")
	if !x.fromBrowser() && content.Task == nil {
		return withBody(resp, "text/plain; charset=utf-8", fmt.Sprintf("%d %s\n\n%s. %s\n", status, resp.Reason, content.Title, content.Text))
	}
	parts, script := strings.Split(html.EscapeString(content.Text), "`"), ""
	for i := 1; i < len(parts); i += 2 {
		parts[i] = "<code>" + parts[i] + "</code>"
	}
	if content.Task != nil {
		task, _ := json.Marshal(content.Task) // cannot fail, and escapes "<"
		script = fmt.Sprintf("<script>%s\nrun(%s);</script>", loginScript, task)
	}
	return withBody(resp, "text/html; charset=utf-8", fmt.Sprintf(loginHTML, html.EscapeString(content.Title), strings.Join(parts, ""), script))
}

func withBody(resp *response, contentType, body string) *response {
	resp.Fields.Set("Content-Type", contentType)
	resp.Fields.Add("Cache-Control", "no-store")
	resp.Length, resp.body = int64(len(body)), strings.NewReader(body)
	return resp
}
