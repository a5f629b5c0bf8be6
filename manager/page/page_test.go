package page

import (
	"encoding/json"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// fakeAPI returns a control API stub that accepts only the token "good" and its session, and stores the last request
// in seen.
func fakeAPI(seen *http.Request) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		*seen = *r
		if !slices.Contains([]string{"Bearer good", "Bearer session"}, r.Header.Get("Authorization")) {
			w.WriteHeader(http.StatusUnauthorized)
			_, _ = w.Write([]byte(`{"detail":"the token is unknown"}`))
			return
		}
		_, _ = w.Write([]byte(`{"session": "session"}`))
	})
}

func doRequest(handler http.Handler, method, path, body string, header map[string]string) *http.Response {
	request := httptest.NewRequest(method, path, strings.NewReader(body))
	for name, value := range header {
		request.Header.Set(name, value)
	}
	recorder := httptest.NewRecorder()
	handler.ServeHTTP(recorder, request)
	return recorder.Result()
}

func TestAssetsHaveStrictCSPAndETag(t *testing.T) {
	resp := doRequest(ForUsers(fakeAPI(new(http.Request)), Proxy{}, nil, nil), "GET", "/", "", nil)
	policy := resp.Header.Get("Content-Security-Policy")
	for _, want := range []string{"default-src 'none'", "script-src 'self' 'sha256-", "frame-ancestors 'none'", "trusted-types 'none'"} {
		if !strings.Contains(policy, want) {
			t.Errorf("policy %q does not contain %s", policy, want)
		}
	}
	if strings.Contains(policy, "unsafe") || resp.Header.Get("X-Content-Type-Options") != "nosniff" {
		t.Errorf("headers = %v, want nosniff and no unsafe CSP source", resp.Header)
	}
	if resp := doRequest(ForUsers(fakeAPI(new(http.Request)), Proxy{}, nil, nil), "GET", "/", "", map[string]string{"If-None-Match": resp.Header.Get("ETag")}); resp.StatusCode != http.StatusNotModified {
		t.Errorf("conditional request: got %s, want 304", resp.Status)
	}
}

// Compose files, commit messages and log lines are untrusted input and must not allow XSS.
func TestAssetsAvoidHTMLInjectionSinks(t *testing.T) {
	markup := regexp.MustCompile(`innerHTML|outerHTML|insertAdjacentHTML|document\.write|srcdoc|\beval\b|new Function|createContextualFragment|__html`)
	for name, file := range assets() {
		if found := markup.Find(file.plain); found != nil && !strings.HasPrefix(name, "vendor/") {
			t.Errorf("%s uses %s", name, found)
		}
	}
}

// initialModules returns page.js and its transitive static imports.
func initialModules() []string {
	imported := regexp.MustCompile(`(?m)^import .* from "\./([^"]+)"`)
	names := []string{"vendor/preact.mjs", "vendor/hooks.mjs", "vendor/htm.mjs", "page.js"}
	for i := 0; i < len(names); i++ {
		for _, match := range imported.FindAllStringSubmatch(string(assets()[names[i]].plain), -1) {
			if !slices.Contains(names, match[1]) {
				names = append(names, match[1])
			}
		}
	}
	return names
}

func TestInitialAssetsFitSizeBudget(t *testing.T) {
	sum := 0
	for _, name := range append(initialModules(), "index.html", "start.js", "page.css", "icon.svg") {
		sum += len(assets()[name].gzipped)
	}
	if sum > 36_000 {
		t.Errorf("initial assets are %d bytes gzipped, want at most 36000", sum)
	}
}

func TestIndexPreloadsInitialModules(t *testing.T) {
	var got []string
	for _, match := range regexp.MustCompile(`"modulepreload" href="([^"]+)"`).FindAllStringSubmatch(string(assets()["index.html"].plain), -1) {
		got = append(got, match[1])
	}
	slices.Sort(got)
	if want := slices.Sorted(slices.Values(initialModules())); !slices.Equal(got, want) {
		t.Errorf("index.html preloads %v, want %v", got, want)
	}
}

func TestImportedModulesExist(t *testing.T) {
	imported := regexp.MustCompile(`(?m)(?:from |import\()"\./([^"]+)"`)
	for name, file := range assets() {
		for _, match := range imported.FindAllSubmatch(file.plain, -1) {
			if _, found := assets()[string(match[1])]; !found {
				t.Errorf("%s imports missing module %s", name, match[1])
			}
		}
	}
	for _, library := range []string{"preact", "htm", "uplot"} {
		if _, err := fs.Stat(embedded, "assets/vendor/"+library+".LICENSE.txt"); err != nil {
			t.Errorf("%s has no license file: %v", library, err)
		}
	}
}

func TestLoginSetsHTTPOnlySessionCookie(t *testing.T) {
	seen := new(http.Request)
	site := ForUsers(fakeAPI(seen), Proxy{}, nil, nil)
	sameOrigin := map[string]string{"Gitswarm-Page": "1", "Sec-Fetch-Site": "same-origin"}
	resp := doRequest(site, "POST", "/login", `{"token":"good"}`, sameOrigin)
	if resp.StatusCode != http.StatusNoContent || len(resp.Cookies()) != 1 {
		t.Fatalf("valid token: got %s with cookies %v, want 204 and one cookie", resp.Status, resp.Cookies())
	}
	cookie := resp.Cookies()[0]
	if !cookie.HttpOnly || !cookie.Secure || cookie.SameSite != http.SameSiteStrictMode || cookie.Domain != "" {
		t.Errorf("cookie = %s, want HttpOnly, Secure, SameSite=Strict and no Domain", cookie)
	}
	if cookie.Value != "session" {
		t.Errorf("the cookie holds %q instead of the session", cookie.Value)
	}
	with := map[string]string{"Cookie": cookie.Name + "=" + cookie.Value, "Sec-Fetch-Site": "same-origin"}
	if resp := doRequest(site, "GET", "/v1/status", "", with); resp.StatusCode != http.StatusOK || seen.Header.Get("Cookie") != "" {
		t.Errorf("session request: got %s and API headers %v, want 200 and no Cookie header", resp.Status, seen.Header)
	}
	if resp := doRequest(site, "POST", "/login", `{"token":"bad"}`, sameOrigin); resp.StatusCode != http.StatusUnauthorized || len(resp.Cookies()) > 0 {
		t.Errorf("invalid token: got %s with cookies %v, want 401 and no cookie", resp.Status, resp.Cookies())
	}
	if resp := doRequest(site, "POST", "/logout", "", sameOrigin); resp.Cookies()[0].MaxAge >= 0 {
		t.Errorf("logout set cookie %s, want it expired", resp.Cookies()[0])
	}
}

func TestSessionRejectsCrossOriginRequests(t *testing.T) {
	site := ForUsers(fakeAPI(new(http.Request)), Proxy{}, nil, nil)
	cookie := cookieName + "=good"
	for name, test := range map[string]struct {
		method string
		header map[string]string
		status int
	}{
		"same origin":                {"POST", map[string]string{"Gitswarm-Page": "1", "Sec-Fetch-Site": "same-origin"}, 200},
		"cross-site form":            {"POST", map[string]string{"Sec-Fetch-Site": "cross-site"}, 403},
		"same host, different port":  {"POST", map[string]string{"Gitswarm-Page": "1", "Sec-Fetch-Site": "same-site"}, 403},
		"cross-site read":            {"GET", map[string]string{"Sec-Fetch-Site": "cross-site"}, 403},
		"legacy browser, cross-site": {"POST", map[string]string{"Gitswarm-Page": "1", "Origin": "https://elsewhere.example"}, 403},
		"legacy browser, form":       {"POST", nil, 403},
	} {
		header := map[string]string{"Cookie": cookie}
		for name, value := range test.header {
			header[name] = value
		}
		if resp := doRequest(site, test.method, "/v1/approve", "{}", header); resp.StatusCode != test.status {
			t.Errorf("%s: got %s, want %d", name, resp.Status, test.status)
		}
	}
	if resp := doRequest(site, "POST", "/logout", "", map[string]string{"Sec-Fetch-Site": "cross-site"}); len(resp.Cookies()) > 0 {
		t.Errorf("cross-site form ended the session: %s", resp.Status)
	}
	if resp := doRequest(site, "POST", "/v1/approve", "{}", map[string]string{"Authorization": "Bearer good"}); resp.StatusCode != http.StatusOK {
		t.Errorf("bearer token request: got %s, want 200", resp.Status)
	}
}

func TestLinkIsSingleUse(t *testing.T) {
	link := NewLink(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _ = json.NewEncoder(w).Encode(r.URL.Path) }))
	first := link.Path()
	resp := doRequest(link, "GET", first, "", nil)
	prefix := resp.Header.Get("Location")
	if resp.StatusCode != http.StatusSeeOther || len(prefix) < 20 {
		t.Fatalf("got %s to %q, want a redirect to a random prefix", resp.Status, prefix)
	}
	for path, want := range map[string]int{first: 403, "/open/": 403, "/": 404, "/v1/status": 404, prefix: 200, prefix + "page.js": 200, prefix + "v1/status": 200} {
		if resp := doRequest(link, "GET", path, "", nil); resp.StatusCode != want {
			t.Errorf("%s: got %s, want %d", path, resp.Status, want)
		}
	}
	if resp := doRequest(link, "POST", prefix+"v1/approve", "{}", nil); resp.StatusCode != http.StatusForbidden {
		t.Errorf("form post: got %s, want 403", resp.Status)
	}
}

func TestUserHeaderIsTrustedOnlyFromProxy(t *testing.T) {
	proxy := Proxy{Header: "X-Forwarded-User", Addresses: []netip.Prefix{netip.MustParsePrefix("10.0.0.5/32")}}
	for name, test := range map[string]struct {
		from, token string
		names       []string
		want        string
	}{
		"trusted proxy":             {"10.0.0.5:4000", "", []string{"ana"}, "ana"},
		"IPv4-mapped proxy address": {"[::ffff:10.0.0.5]:4000", "", []string{"ana"}, "ana"},
		"untrusted address":         {"10.0.0.6:4000", "", []string{"ana"}, ""},
		"duplicate header":          {"10.0.0.5:4000", "", []string{"ana", "root"}, ""},
		"missing header":            {"10.0.0.5:4000", "", nil, ""},
		"token takes precedence":    {"10.0.0.5:4000", "Bearer good", []string{"ana"}, ""},
	} {
		request := httptest.NewRequest(http.MethodGet, "/v1/status", nil)
		request.RemoteAddr, request.Header["X-Forwarded-User"] = test.from, test.names
		if test.token != "" {
			request.Header.Set("Authorization", test.token)
		}
		if got := proxy.User(request); got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
		if got := (Proxy{}).User(request); got != "" {
			t.Errorf("%s: without a proxy got %q, want no user", name, got)
		}
	}

	request := httptest.NewRequest(http.MethodPost, "/v1/approve", strings.NewReader("{}")) // cross-site form
	request.RemoteAddr, request.Header["X-Forwarded-User"] = "10.0.0.5:4000", []string{"ana"}
	request.Header.Set("Sec-Fetch-Site", "cross-site")
	resp := httptest.NewRecorder()
	ForUsers(fakeAPI(new(http.Request)), proxy, nil, nil).ServeHTTP(resp, request)
	if resp.Code != http.StatusForbidden {
		t.Errorf("cross-site form: got %d, want 403", resp.Code)
	}
}
