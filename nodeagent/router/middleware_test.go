package router

import (
	"compress/gzip"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os/exec"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/crypto/bcrypt"
	"golang.org/x/net/dns/dnsmessage"

	"github.com/gitswarm/gitswarm/nodeagent/internal/testutil"
	"github.com/gitswarm/gitswarm/swarm"
)

// sendThrough sends a request through a route with the given middleware. It returns the response
// and its body, which describes the request that the upstream received.
func sendThrough(t *testing.T, method, url string, header map[string]string, steps ...swarm.RouteStep) (*http.Response, string) {
	t.Helper()
	h := newHarness(t)
	h.table.Certificates = []Certificate{selfSignedCert(t, host)}
	h.addRoute(host, func(r *swarm.Route) { r.Steps = steps }, startUpstream(t, func(w http.ResponseWriter, req *http.Request) {
		w.Header().Set("X-Secret", "1")
		w.Header().Set("Server", "old")
		fmt.Fprintf(w, "%s %s", req.Method, req.RequestURI)
		for _, name := range []string{"X-User", "Authorization", "X-Forwarded-Prefix", "X-Replaced-Path", "X-New"} {
			if value := req.Header.Get(name); value != "" {
				fmt.Fprintf(w, " %s=%s", name, value)
			}
		}
	}))
	req, err := http.NewRequest(method, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	for name, value := range header {
		req.Header.Set(name, value)
	}
	resp, err := h.client(false).Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(resp.Body)
	return resp, string(text)
}

func TestRedirects(t *testing.T) {
	toTLS := swarm.RouteStep{Redirect: &swarm.RedirectStep{Scheme: "https", Permanent: true}}
	toPort := swarm.RouteStep{Redirect: &swarm.RedirectStep{Scheme: "https", Port: "8443"}}
	toWWW := swarm.RouteStep{Redirect: &swarm.RedirectStep{Pattern: `^(https?)://shop\.example\.org/(.*)`, To: "$1://www.example.org/${2}"}}
	for _, c := range []struct {
		method, url string
		step        swarm.RouteStep
		status      int
		to          string
	}{
		{"GET", "http://" + host + "/a?b", toTLS, 301, "https://" + host + "/a?b"},
		{"POST", "http://" + host + ":80/a", toTLS, 308, "https://" + host + "/a"},
		{"GET", "https://" + host + "/a", toTLS, 200, ""},
		{"GET", "http://" + host + "/", toPort, 302, "https://" + host + ":8443/"},
		{"GET", "https://" + host + "/x?y", toWWW, 302, "https://www.example.org/x?y"},
		{"PUT", "https://" + host + "/x", toWWW, 307, "https://www.example.org/x"},
	} {
		resp, _ := sendThrough(t, c.method, c.url, nil, c.step)
		if resp.StatusCode != c.status || resp.Header.Get("Location") != c.to {
			t.Errorf("%s %s: got %d to %q, want %d to %q", c.method, c.url, resp.StatusCode, resp.Header.Get("Location"), c.status, c.to)
		}
	}
}

func TestPathRewrite(t *testing.T) {
	for _, c := range []struct {
		path string
		step swarm.PathStep
		want string
	}{
		{"/api/a?b", swarm.PathStep{Strip: []string{"/no", "/api"}}, "GET /a?b X-Forwarded-Prefix=/api"},
		{"/api", swarm.PathStep{Strip: []string{"/api/", "/api"}}, "GET / X-Forwarded-Prefix=/api"},
		{"/other", swarm.PathStep{Strip: []string{"/api"}}, "GET /other"},
		{"/v12/a", swarm.PathStep{StripRE: []string{`^/v\d+`}}, "GET /a X-Forwarded-Prefix=/v12"},
		{"/a%20b/c", swarm.PathStep{Strip: []string{"/a b"}}, "GET /c X-Forwarded-Prefix=/a%20b"},
		{"/a", swarm.PathStep{Add: "/base"}, "GET /base/a"},
		{"/a?b", swarm.PathStep{Replace: "/c d"}, "GET /c%20d?b X-Replaced-Path=/a"},
		{"/a/b", swarm.PathStep{Pattern: `^/a/(.*)`, Replace: "/c/$1"}, "GET /c/b X-Replaced-Path=/a/b"},
		{"/x", swarm.PathStep{Pattern: `^/a/(.*)`, Replace: "/c/$1"}, "GET /x"},
	} {
		if _, got := sendThrough(t, "GET", "http://"+host+c.path, nil, swarm.RouteStep{Path: &c.step}); got != c.want {
			t.Errorf("%s with %+v: got %q, want %q", c.path, c.step, got, c.want)
		}
	}
}

func TestHeaders(t *testing.T) {
	step := swarm.HeadersStep{
		Request:  map[string]string{"X-New": "1", "Authorization": ""},
		Response: map[string]string{"X-Frame-Options": "DENY", "Server": "new", "X-Secret": ""},
		Origins:  &swarm.CrossOrigins{Origins: []string{"https://a.org"}, Patterns: []string{`^https://\w+\.b\.org$`}, Methods: []string{"GET", "PUT"}, Credentials: true, MaxAge: time.Minute, Vary: true},
	}
	resp, text := sendThrough(t, "GET", "http://"+host, map[string]string{"Authorization": "x", "Origin": "https://x.b.org"}, swarm.RouteStep{Headers: &step})
	if text != "GET / X-New=1" {
		t.Errorf("upstream received %q", text)
	}
	header := resp.Header
	if header.Get("X-Frame-Options") != "DENY" || header.Get("Server") != "new" || header.Get("X-Secret") != "" || header.Get("Access-Control-Allow-Origin") != "https://x.b.org" || header.Get("Vary") != "Origin" {
		t.Errorf("unexpected response headers: %v", header)
	}
	preflight := map[string]string{"Origin": "https://a.org", "Access-Control-Request-Method": "PUT"}
	resp, text = sendThrough(t, "OPTIONS", "http://"+host, preflight, swarm.RouteStep{Headers: &step})
	if resp.StatusCode != http.StatusOK || text != "" || resp.Header.Get("Access-Control-Allow-Methods") != "GET,PUT" || resp.Header.Get("Access-Control-Max-Age") != "60" {
		t.Errorf("preflight: got %d %q %v", resp.StatusCode, text, resp.Header)
	}
	resp, _ = sendThrough(t, "GET", "http://"+host, map[string]string{"Origin": "https://evil.org"}, swarm.RouteStep{Headers: &step})
	if resp.Header.Get("Access-Control-Allow-Origin") != "" {
		t.Error("Access-Control-Allow-Origin is set for a disallowed origin")
	}
}

// Hashes of "secret" in the formats of htpasswd -nbm and -nbs.
const (
	md5User  = "bob:$apr1$lZL6Vxci$yAMrxbTXz9GgGyzVmW0Px0"
	sha1User = "eve:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ="
)

func TestBasicAuth(t *testing.T) {
	step := swarm.RouteStep{Auth: &swarm.AuthStep{Users: []string{md5User, sha1User}, Header: "X-User", Remove: true, Realm: `a "b"`}}
	for _, c := range []struct {
		user, password string
		want           int
	}{{"bob", "secret", 200}, {"eve", "secret", 200}, {"bob", "Secret", 401}, {"nobody", "secret", 401}, {"", "", 401}} {
		req, _ := http.NewRequest(http.MethodGet, "http://x", nil)
		req.SetBasicAuth(c.user, c.password)
		resp, text := sendThrough(t, "GET", "http://"+host, map[string]string{"Authorization": req.Header.Get("Authorization"), "X_User": "root", "X-User": "root"}, step)
		if resp.StatusCode != c.want || c.want == 200 && text != "GET / X-User="+c.user {
			t.Errorf("user %s, password %s: got %d %q", c.user, c.password, resp.StatusCode, text)
		}
		if c.want == 401 && resp.Header.Get("WWW-Authenticate") != `Basic realm="a \"b\""` {
			t.Errorf("WWW-Authenticate = %q", resp.Header.Get("WWW-Authenticate"))
		}
	}
}

// TestPasswordHashesMatchHtpasswd checks known hashes and, if openssl is installed, newly generated
// ones.
func TestPasswordHashesMatchHtpasswd(t *testing.T) {
	for _, line := range []string{md5User, sha1User} {
		_, hash, _ := strings.Cut(line, ":")
		if !verifyPassword(hash, "secret") || verifyPassword(hash, "secre") || verifyPassword(hash, "") {
			t.Errorf("%s: wrong verification result", hash)
		}
	}
	for _, password := range []string{"a", "longer than sixteen bytes", "pässword"} {
		out, err := exec.Command("openssl", "passwd", "-apr1", password).Output()
		if err != nil {
			t.Skip("openssl is not installed")
		}
		if hash := strings.TrimSpace(string(out)); !verifyPassword(hash, password) {
			t.Errorf("%s does not match password %q", hash, password)
		}
	}
}

func TestValidPasswordIsCached(t *testing.T) {
	text, err := bcrypt.GenerateFromPassword([]byte("secret"), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	hash := strings.Replace(string(text), "$2a$", "$2y$", 1) // the prefix that htpasswd -B uses
	mw, err := newBasicAuth(&swarm.AuthStep{Users: []string{"ann:" + hash}})
	if err != nil {
		t.Fatal(err)
	}
	s := mw
	if !s.cache.verify(hash, "secret") || s.cache.verify(hash, "wrong") {
		t.Fatal("wrong verification result")
	}
	if len(s.cache.verified) != 1 {
		t.Errorf("got %d cached passwords, want 1", len(s.cache.verified))
	}
	for range cap(hashSlots) {
		hashSlots <- struct{}{} // fill all slots, so only a cache hit can succeed
	}
	defer func() {
		for range cap(hashSlots) {
			<-hashSlots
		}
	}()
	if !s.cache.verify(hash, "secret") {
		t.Error("cached password was rejected")
	}
	if _, err := newBasicAuth(&swarm.AuthStep{Users: []string{"a:plain"}}); err == nil {
		t.Error("plaintext password was accepted")
	}
}

func TestRateLimitIsPerClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mw, _ := newRateLimiter(&swarm.RateStep{Average: 10, Burst: 3})
		send := func(client string) int {
			x := &exchange{client: netip.MustParseAddr(client), start: time.Now()}
			if a := mw.onRequest(x); a != nil {
				return a.Status
			}
			return 0
		}
		for i, want := range []int{0, 0, 0, 429, 429} {
			if got := send("2001:db8::1"); got != want {
				t.Errorf("request %d: got %d, want %d", i+1, got, want)
			}
		}
		if send("2001:db8::2") != 429 || send("2001:db8:1::1") != 0 {
			t.Error("limit is not applied per /64")
		}
		time.Sleep(100 * time.Millisecond)
		if send("2001:db8::1") != 0 || send("2001:db8::1") != 429 {
			t.Error("want exactly one more request allowed after 100ms")
		}
		time.Sleep(2 * time.Minute)
		send("192.0.2.1")
		if s := mw.(*rateLimiter); len(s.clients) != 1 {
			t.Errorf("got %d tracked clients, want 1", len(s.clients))
		}
	})
}

func TestIPAllowList(t *testing.T) {
	if resp, _ := sendThrough(t, "GET", "http://"+host, nil, swarm.RouteStep{Allow: []string{"127.0.0.0/8"}}); resp.StatusCode != http.StatusOK {
		t.Errorf("allowed client: got %d, want 200", resp.StatusCode)
	}
	if resp, _ := sendThrough(t, "GET", "http://"+host, nil, swarm.RouteStep{Allow: []string{"10.1.2.3"}}); resp.StatusCode != http.StatusForbidden {
		t.Errorf("other client: got %d, want 403", resp.StatusCode)
	}
}

// TestPathEncodingCannotBypassAuth covers paths such as /admin%2Fx and /admin;x. These paths match
// the host's unprotected route, but servers treat them as being under /admin.
func TestPathEncodingCannotBypassAuth(t *testing.T) {
	h := newHarness(t)
	h.addRoute(host, nil, startUpstream(t, respondWith("open")))
	admin := h.table.Routes[0]
	admin.Route.Name, admin.Route.Priority = "admin", 1
	admin.Route.Steps = []swarm.RouteStep{{Auth: &swarm.AuthStep{Users: []string{"ana:{SHA}NWoZK3kTsExUV00Ywo1G5jlUKKs="}}}}
	admin.Route.Rule = swarm.RouteRule{Match: swarm.MatchAll, Rules: []swarm.RouteRule{admin.Route.Rule, {Match: swarm.MatchAny, Rules: []swarm.RouteRule{
		{Match: swarm.MatchPath, Values: []string{"/admin"}}, {Match: swarm.MatchPrefix, Values: []string{"/admin/"}},
	}}}}
	h.table.Routes = append(h.table.Routes, admin)
	h.apply()
	for path, want := range map[string]int{
		"/admin": 401, "/admin/x": 401, "/%61dmin/x": 401, "/x/../admin": 401,
		"/admin%2Fx": 400, "/admin%2fx": 400, "/admin%5Cx": 400, `/admin\x`: 400, "/x%2F..%2Fadmin": 400, "/admin;x": 400, "/admin;x=1/y": 400, "/admin%3Bx": 400, "/admin%00": 400, "/admin%3Fx": 400,
		"/": 200, "/a%2Fadmin": 200, "/group%2Fproject": 200, "/rooms/!a%3Ab": 200, "/cart;session=1": 200, "/100%25": 200, "/a%20b": 200,
	} {
		resp := h.sendRaw("GET " + path + " HTTP/1.1\r\nHost: " + host + "\r\nConnection: close\r\n\r\n")
		if !strings.HasPrefix(resp, fmt.Sprintf("HTTP/1.1 %d ", want)) {
			t.Errorf("%s: got %.40q, want %d", path, resp, want)
		}
	}
}

func TestInvalidMiddlewareFailsClosed(t *testing.T) {
	for _, step := range []swarm.RouteStep{{}, {Allow: []string{"nonsense"}}, {Path: &swarm.PathStep{StripRE: []string{"("}}}} {
		if resp, _ := sendThrough(t, "GET", "http://"+host, nil, step); resp.StatusCode != http.StatusServiceUnavailable {
			t.Errorf("%+v: got %d, want 503", step, resp.StatusCode)
		}
	}
}

func TestCompressibleResponsesAreGzipped(t *testing.T) {
	text := strings.Repeat("some text ", 10_000)
	h := newHarness(t)
	h.table.Certificates = []Certificate{selfSignedCert(t, host)}
	h.addRoute(host, func(r *swarm.Route) { r.Steps = []swarm.RouteStep{{Compress: true}} }, startUpstream(t, func(w http.ResponseWriter, req *http.Request) {
		w.Header().Set("Content-Type", req.URL.Query().Get("type"))
		w.Header().Set("ETag", `"1"`)
		if req.URL.Path == "/short" {
			_, _ = io.WriteString(w, text[:100])
			return
		}
		_, _ = io.WriteString(w, text)
	}))
	for _, c := range []struct {
		url, accept string
		want        bool
	}{
		{"/?type=text/html%3bcharset=utf-8", "br, gzip", true},
		{"/?type=application/problem%2bjson", "gzip;q=0.5", true},
		{"/?type=text/html", "gzip;q=0", false},
		{"/?type=text/html", "", false},
		{"/?type=image/png", "gzip", false},
		{"/?type=text/event-stream", "gzip", false},
		{"/short?type=text/html", "gzip", false},
	} {
		for _, http2 := range []bool{false, true} {
			req, _ := http.NewRequest(http.MethodGet, "https://"+host+c.url, nil)
			req.Header.Set("Accept-Encoding", c.accept)
			resp, err := h.client(http2).Do(req)
			if err != nil {
				t.Fatal(err)
			}
			body := io.Reader(resp.Body)
			compressed := resp.Header.Get("Content-Encoding") == "gzip"
			if compressed {
				if body, err = gzip.NewReader(body); err != nil {
					t.Fatal(err)
				}
			}
			got, err := io.ReadAll(body)
			resp.Body.Close()
			if compressed != c.want || err != nil || len(got) != len(text) && !strings.HasPrefix(c.url, "/short") {
				t.Errorf("%s for %q: compressed %t, %d bytes, %v", c.url, c.accept, compressed, len(got), err)
			}
			if compressed && (resp.Header.Get("ETag") != `W/"1"` || resp.Header.Get("Vary") != "Accept-Encoding") {
				t.Errorf("got headers %v, want a weak ETag and Vary", resp.Header)
			}
		}
	}
}

func TestForwardAuthWithInternalService(t *testing.T) {
	authService := startUpstream(t, func(w http.ResponseWriter, req *http.Request) {
		if req.Header.Get("Cookie") != "session=1" {
			w.Header().Set("Location", "https://login.example.org/?back="+req.Header.Get("X-Forwarded-Uri"))
			w.WriteHeader(http.StatusFound)
			return
		}
		w.Header().Set("X-User", "ann")
	})
	h := newHarness(t)
	h.addRoute(host, nil, startUpstream(t, func(w http.ResponseWriter, req *http.Request) { fmt.Fprint(w, req.Header.Values("X-User")) }))
	h.table.Routes[0].Route.Steps = []swarm.RouteStep{{Ask: &swarm.ForwardAuth{URL: "http://auth:9091/verify", Headers: []string{"X-User"}}}}
	h.table.Routes[0].Asked = map[string]swarm.ServiceID{"auth": "auth service"}
	h.table.Targets = append(h.table.Targets, Target{Service: "auth service", Port: 9091, Replicas: tasks(authService)})
	h.apply()
	for cookie, want := range map[string]string{"": "302 https://login.example.org/?back=/a?b ", "session=1": "200  [ann]"} {
		req, _ := http.NewRequest(http.MethodGet, "http://"+host+"/a?b", nil)
		req.Header.Set("Cookie", cookie)
		req.Header.Set("X-User", "root")
		resp, err := h.client(false).Do(req)
		if err != nil {
			t.Fatal(err)
		}
		text, _ := io.ReadAll(resp.Body)
		resp.Body.Close()
		if got := fmt.Sprintf("%d %s %s", resp.StatusCode, resp.Header.Get("Location"), text); got != want {
			t.Errorf("cookie %q: got %q, want %q", cookie, got, want)
		}
	}
}

// TestForwardAuthHeadersCannotBeSpoofed includes underscore variants, because some servers treat
// X_Auth_User as X-Auth-User.
func TestForwardAuthHeadersCannotBeSpoofed(t *testing.T) {
	h := newHarness(t)
	h.addRoute(host, nil, startUpstream(t, func(w http.ResponseWriter, req *http.Request) {
		fmt.Fprint(w, req.Header.Values("X-Auth-User"), req.Header.Values("X_auth_user"), req.Header.Values("X_auth-User"))
	}))
	h.table.Routes[0].Route.Steps = []swarm.RouteStep{{Ask: &swarm.ForwardAuth{URL: "http://auth:9091/verify", Pattern: "(?i)^X-Auth"}}}
	h.table.Routes[0].Asked = map[string]swarm.ServiceID{"auth": "auth service"}
	authService := startUpstream(t, func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("X-Auth-User", "ann") })
	h.table.Targets = append(h.table.Targets, Target{Service: "auth service", Port: 9091, Replicas: tasks(authService)})
	h.apply()
	resp := h.sendRaw("GET / HTTP/1.1\r\nHost: " + host + "\r\nConnection: close\r\nX-Auth-User: root\r\nX_Auth_User: root\r\nX_Auth-User: root\r\n\r\n")
	if !strings.HasSuffix(resp, "[ann] [] []") {
		t.Errorf("got %q, want only the auth service's header", resp)
	}
}

func TestStickyCookiePinsReplica(t *testing.T) {
	h := newHarness(t)
	var replicas []string
	for _, name := range []string{"a", "b", "c"} {
		replicas = append(replicas, startUpstream(t, respondWith(name)))
	}
	h.addRoute(host, func(r *swarm.Route) { r.Sticky = &swarm.StickyCookie{HTTPOnly: true, SameSite: "lax"} }, replicas...)
	cookie, first := "", ""
	send := func() string {
		req, _ := http.NewRequest(http.MethodGet, "http://"+host, nil)
		req.Header.Set("Cookie", "x=y; "+cookie)
		resp, err := h.client(false).Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		if set := resp.Header.Get("Set-Cookie"); set != "" {
			if !strings.HasSuffix(set, "; Path=/; HttpOnly; SameSite=Lax") {
				t.Errorf("unexpected cookie attributes: %q", set)
			}
			cookie, _, _ = strings.Cut(set, ";")
		}
		text, _ := io.ReadAll(resp.Body)
		return string(text)
	}
	first = send()
	for range 5 {
		if got := send(); got != first {
			t.Errorf("request went to replica %s, want %s", got, first)
		}
	}
	old := cookie
	h.table.Targets[0].Replicas = tasks(replicas[(strings.Index("abc", first)+1)%3])
	h.apply()
	if got := send(); got == first || cookie == old {
		t.Errorf("after its replica was removed: got replica %s and cookie %s, want both to change", got, cookie)
	}
}

func TestUnhealthyReplicaGetsNoRequests(t *testing.T) {
	h := newHarness(t)
	unhealthy := startUpstream(t, func(w http.ResponseWriter, req *http.Request) {
		if req.URL.Path == "/health" {
			w.WriteHeader(http.StatusInternalServerError)
		}
		fmt.Fprint(w, "sick")
	})
	h.addRoute(host, func(r *swarm.Route) { r.Check = &swarm.RouteCheck{Path: "/health", Interval: 10 * time.Millisecond} }, unhealthy, startUpstream(t, respondWith("well")))
	h.waitForUnhealthy(1)
	c := h.client(false)
	for range 10 {
		if _, text := h.get(c, "http://"+host); text != "well" {
			t.Errorf("got %q, want the healthy replica", text)
		}
	}
}

func TestDialFailureFailsOver(t *testing.T) {
	h := newHarness(t)
	refusing, start := testutil.ReservePort(t).String(), time.Now()
	h.addRoute(host, nil, refusing, startUpstream(t, respondWith("there")))
	for range 10 {
		resp, err := h.client(false).Post("http://"+host, "text/plain", strings.NewReader("x"))
		if err != nil {
			t.Fatal(err)
		}
		if text, _ := io.ReadAll(resp.Body); string(text) != "there" {
			t.Errorf("got %d %s, want a response from the reachable replica", resp.StatusCode, text)
		}
		resp.Body.Close()
	}
	limit := 1 + int(time.Since(start)/minEjection) // it is tried again after each ejection
	for _, r := range h.current.Load().routes[0].pool.current.Load().all {
		if r.address == refusing && int(r.dialFailures.Load()) > limit {
			t.Errorf("unreachable replica was dialed %d times, want at most %d", r.dialFailures.Load(), limit)
		}
	}
}

// startNameServer starts a DNS server that resolves every name to 127.0.0.1 and returns its
// address.
func startNameServer(t *testing.T) string {
	t.Helper()
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	go func() {
		buf := make([]byte, 1500)
		for {
			n, client, err := conn.ReadFrom(buf)
			if err != nil {
				return
			}
			var msg dnsmessage.Message
			if msg.Unpack(buf[:n]) != nil || len(msg.Questions) != 1 {
				continue
			}
			question := msg.Questions[0]
			msg.Response, msg.Additionals = true, nil
			if question.Type == dnsmessage.TypeA {
				msg.Answers = []dnsmessage.Resource{{
					Header: dnsmessage.ResourceHeader{Name: question.Name, Type: question.Type, Class: question.Class, TTL: 1},
					Body:   &dnsmessage.AResource{A: [4]byte{127, 0, 0, 1}},
				}}
			}
			if resp, err := msg.Pack(); err == nil {
				_, _ = conn.WriteTo(resp, client)
			}
		}
	}()
	return conn.LocalAddr().String()
}

func TestForwardAuthWithExternalService(t *testing.T) {
	_, port, _ := net.SplitHostPort(startUpstream(t, func(w http.ResponseWriter, req *http.Request) { w.Header().Set("X-User", "ann of "+req.Host) }))
	h := newHarness(t)
	h.addRoute(host, nil, startUpstream(t, func(w http.ResponseWriter, req *http.Request) { fmt.Fprint(w, req.Header.Get("X-User")) }))
	h.table.Routes[0].Route.Steps = []swarm.RouteStep{{Ask: &swarm.ForwardAuth{URL: "http://auth.example.net:" + port + "/verify", Headers: []string{"X-User"}}}}
	h.table.Settings, h.allowLocalAuth = &Settings{Resolvers: []string{startNameServer(t), startNameServer(t)}}, true
	h.apply()
	if status, text := h.get(h.client(false), "http://"+host); status != 200 || text != "ann of auth.example.net:"+port {
		t.Errorf("got %d %q, want 200 with the user from the auth service", status, text)
	}
	second, err := h.dialResolver(t.Context(), "udp", "[::1]:53")
	if err != nil {
		t.Fatal(err)
	}
	defer second.Close()
	if got := second.RemoteAddr().String(); got != h.table.Settings.Resolvers[1] {
		t.Errorf("fallback dialed %s, want the second name server", got)
	}
}

func TestForwardAuthRejectsLocalAddresses(t *testing.T) {
	s := NewServer()
	for address, allowed := range map[string]bool{
		"127.0.0.1:80": false, "[::1]:80": false, "[::ffff:127.0.0.1]:80": false, "0.0.0.0:80": false, "[fe80::1%eth0]:80": false, "169.254.1.1:80": false,
		"10.0.0.7:80": true, "[fd00::7]:443": true, "203.0.113.7:443": true,
	} {
		if err := s.rejectLocalAddress("tcp", address, nil); (err == nil) != allowed {
			t.Errorf("%s: %v", address, err)
		}
	}
}
