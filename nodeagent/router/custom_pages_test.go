package router

import (
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	browserAccept   = "text/html,application/xhtml+xml,*/*;q=0.8"
	errorHTML       = "<p>Désolé</p>"
	maintenanceHTML = "<p>Back soon</p>"
)

var testPages = []Page{{"error", []byte(errorHTML)}, {"maintenance", []byte(maintenanceHTML)}}

func TestErrorPageIsShownToBrowsersWithoutAReplica(t *testing.T) {
	h := newHarness(t)
	h.addRoute(host, func(r *swarm.Route) {
		r.ErrorPage.Page, r.QueueTimeout = "error", time.Nanosecond
		r.Steps = []swarm.RouteStep{{Headers: &swarm.HeadersStep{Response: map[string]string{"Cache-Control": "max-age=600"}}}}
	})
	if resp, body := h.rawGet(host, "/", "Accept: "+browserAccept); resp.StatusCode != http.StatusServiceUnavailable || !strings.Contains(body, "No replica") {
		t.Errorf("before the page arrived: got %d %q", resp.StatusCode, body)
	}
	before := h.table.sorted()
	h.table.Pages = testPages
	delta, _ := codec.Encode(h.table.sorted().diff(before))
	if err := h.loadTable(delta); err != nil {
		t.Fatal(err)
	}
	for accept, want := range map[string]bool{
		browserAccept: true, "a/b, TEXT/HTML ; q=0.5": true, "text/html;q=0.0": false, "*/*": false, "application/json": false, "": false,
	} {
		resp, body := h.rawGet(host, "/", "Accept: "+accept)
		if resp.StatusCode != http.StatusServiceUnavailable || resp.Header.Get("Retry-After") == "" || (body == errorHTML) != want ||
			want && (resp.Header.Get("Cache-Control") != "no-store" || resp.Header.Get("Content-Type") != "text/html; charset=utf-8") {
			t.Errorf("Accept %q: got %d %v %q", accept, resp.StatusCode, resp.Header, body)
		}
	}
}

func TestErrorPageReplacesOnlyListedUpstreamStatuses(t *testing.T) {
	h := newHarness(t)
	h.table.Pages, h.table.Certificates = testPages, []Certificate{selfSignedCert(t, host)}
	h.addRoute(host, func(r *swarm.Route) {
		r.ErrorPage = swarm.ErrorPage{Page: "error", Upstream: []swarm.StatusRange{{From: 500, To: 502}}}
	}, startUpstream(t, func(w http.ResponseWriter, req *http.Request) {
		io.Copy(io.Discard, req.Body)
		status, _ := strconv.Atoi(req.URL.Path[1:])
		w.Header().Set("Content-Encoding", "br")
		w.Header().Set("Set-Cookie", "a=b")
		w.WriteHeader(status)
		io.WriteString(w, "original")
	}))
	for _, client := range []*http.Client{h.client(false), h.client(true)} {
		for method, size := range map[string]int{"GET": 0, "HEAD": 0, "POST": 2 * maxBufferedBody} {
			for status, want := range map[int]string{200: "original", 404: "original", 500: errorHTML, 502: errorHTML, 503: "original"} {
				req, _ := http.NewRequest(method, "https://"+host+"/"+strconv.Itoa(status), strings.NewReader(strings.Repeat("x", size)))
				req.Header.Set("Accept", browserAccept)
				resp, err := client.Do(req)
				if err != nil {
					t.Fatal(err)
				}
				body, _ := io.ReadAll(resp.Body)
				resp.Body.Close()
				if resp.StatusCode != status || method != http.MethodHead && string(body) != want ||
					resp.Header.Get("Set-Cookie") == "" || (resp.Header.Get("Content-Encoding") == "") != (want == errorHTML) {
					t.Errorf("%s %s %d: got %d %v %q", resp.Proto, method, status, resp.StatusCode, resp.Header, body)
				}
			}
		}
	}
}

func TestMaintenanceExemptsListedClientsAndACME(t *testing.T) {
	h := newHarness(t)
	h.table.Pages = testPages
	h.table.Settings = &Settings{Trusted: loopbackProxies, Challenges: map[string]string{"token": "proof"}}
	h.addRoute(host, func(r *swarm.Route) {
		r.Maintenance = swarm.Maintenance{Enabled: true, Page: "maintenance", Allow: []string{"192.0.2.0/24"}, RetryAfter: time.Hour}
	}, startUpstream(t, respondWith("app")))
	for _, c := range []struct {
		target, line, want string
		status             int
	}{
		{"/", "Accept: " + browserAccept, maintenanceHTML, 503},
		{"/", "Accept: */*", "down for maintenance", 503},
		{"/", "X-Forwarded-For: 192.0.2.7", "app", 200},
		{acmeChallengePath + "token", "Accept: */*", "proof", 200},
		{acmeChallengePath + "of-the-app", "Accept: */*", "app", 200},
		{acmeChallengePath + "..%2F..%2Fcart", "Accept: */*", "down for maintenance", 503},
	} {
		resp, body := h.rawGet(host, c.target, c.line)
		if resp.StatusCode != c.status || !strings.Contains(body, c.want) ||
			c.status == 503 && (resp.Header.Get("Retry-After") != "3600" || resp.Header.Get("Cache-Control") != "no-store") {
			t.Errorf("%+v: got %d %v %q", c, resp.StatusCode, resp.Header, body)
		}
	}
}
