package notify

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestRestoredClusterDoesNotReuseMessageIDs(t *testing.T) {
	id := func(at int64) string {
		box := swarm.Outbox{Sent: 4, News: []swarm.Notification{{At: time.Unix(at, 0), Event: swarm.NewsDown, Stack: "shop"}}}
		return newMessage(swarm.Receiver{Name: "ops"}, box).ID
	}
	if before, after := id(60), id(3600); before == after {
		t.Errorf("both messages have the ID %s", before)
	}
}

func TestPayloadHasReasonsOnlyOnRequest(t *testing.T) {
	box := swarm.Outbox{Sent: 7, More: 2, News: []swarm.Notification{{
		At: time.Unix(60, 0).In(time.FixedZone("", 3600)), Event: swarm.NewsFailed, Stack: "shop", Revision: "r", Author: "Ana",
		Why: "hunter2", Plan: "p1", CronJob: "report",
	}}}
	for reasons, field := range map[bool]string{false: "", true: `"reason":"hunter2",`} {
		m := newMessage(swarm.Receiver{Name: "ops", Created: time.Unix(99, 0), Reasons: reasons}, box)
		body, err := json.Marshal(m)
		want := `"news":[{"at":"1970-01-01T00:01:00Z","event":"failed","stack":"shop","revision":"r","author":"Ana",` + field + `"plan":"p1","cronJob":"report"}],"more":2}`
		if err != nil || m.ID != "ops-60-7-3" || !strings.HasSuffix(string(body), want) || strings.Contains(m.Text, "hunter2") != reasons {
			t.Errorf("reasons = %t: got %s, %v", reasons, body, err)
		}
	}
}

func TestTemplateIsEscapedOnlyForJSON(t *testing.T) {
	m := message{ID: "m1", Title: `"a"`, Text: "b\nc", News: []item{{Event: swarm.NewsFailed}, {Event: swarm.NewsDown}}}
	for _, tt := range []struct{ contentType, body, want string }{
		{"text/plain", "{{id}} {{ event }} {{title}} {{text}}", "m1 failed \"a\" b\nc"},
		{"application/json; charset=utf-8", `["{{title}}","{{text}}"]`, `["\"a\"","b\nc"]`},
		{"application/vnd.api+json", "{{news}}", `[{"at":"0001-01-01T00:00:00Z","event":"failed"},{"at":"0001-01-01T00:00:00Z","event":"down"}]`},
	} {
		if got, err := m.renderTemplate(tt.body, tt.contentType); err != nil || string(got) != tt.want {
			t.Errorf("%s as %s = %s, %v; want %s", tt.body, tt.contentType, got, err, tt.want)
		}
	}
}

func TestLongTextIsTruncatedByRunes(t *testing.T) {
	for limit, shorten := range map[int]func(string) string{1900: chatText, 200: excerpt} {
		fits := strings.Repeat("é", limit)
		if shorten(fits) != fits || shorten(fits+"é") != fits+"…" {
			t.Errorf("text is not truncated at %d runes", limit)
		}
	}
}

func TestEverySecretOfReceiverIsRedacted(t *testing.T) {
	r := swarm.Receiver{
		URL: "https://ana:pass1@ops.test/path1?key=query1", Password: "pass2",
		Headers: []swarm.NewsHeader{{Name: "Authorization", Value: "Bearer token1"}, {Name: "X-Key", Value: "key1"}, {Name: "X-Try", Value: "one"}},
	}
	for _, secret := range []string{r.URL, "/path1?key=query1", "key=query1", "path1", "pass1", "pass2", "Bearer token1", "token1", "key1"} {
		if got := redact("one "+secret+" "+secret, r); got != "one ••• •••" {
			t.Errorf("%s is redacted as %q", secret, got)
		}
	}
}

type transportFunc func(*http.Request) (*http.Response, error)

func (f transportFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

type trackedBody struct {
	io.Reader
	closed bool
}

func (b *trackedBody) Close() error { b.closed = true; return nil }

func TestOnlyStatus2xxCountsAsDelivered(t *testing.T) {
	r := withDefaults(swarm.Receiver{Name: "ops", URL: "https://ops.test/hook"})
	for _, tt := range []struct {
		status        int
		body, excerpt string
		ok, redirect  bool
	}{
		{199, "", "", false, false},
		{200, "a\x1b\n b", ": a b", true, false},
		{299, "", "", true, false},
		{300, "", "", false, true},
		{399, "", "", false, true},
		{400, strings.Repeat(" ", maxResponseBytes) + "unread", "", false, false},
	} {
		body := &trackedBody{Reader: strings.NewReader(tt.body)}
		n := New(Config{Client: transportFunc(func(*http.Request) (*http.Response, error) {
			return &http.Response{StatusCode: tt.status, Status: "STATUS", Body: body}, nil
		})})
		got, err := n.send(t.Context(), r, testMessage(r, time.Now()))
		if err != nil {
			got = err.Error()
		}
		got, _, redirect := strings.Cut(got, "; redirects")
		if (err == nil) != tt.ok || redirect != tt.redirect || got != "ops.test returned STATUS"+tt.excerpt || !body.closed {
			t.Errorf("status %d: got %q, %v; body closed = %t", tt.status, got, err, body.closed)
		}
	}
}

func TestRequestCarriesDefaultAndCustomHeaders(t *testing.T) {
	r := withDefaults(swarm.Receiver{Name: "ops", URL: "https://ops.test/hook", Headers: []swarm.NewsHeader{{Name: "X-Key", Value: "key1"}}})
	refused := errors.New("refused key1")
	n := New(Config{Client: transportFunc(func(req *http.Request) (*http.Response, error) {
		body, _ := io.ReadAll(req.Body)
		got := []string{req.Method, req.Header.Get("Content-Type"), req.UserAgent(), req.Header.Get("Webhook-Id"), req.Header.Get("X-Key")}
		if want := []string{"POST", "application/json", "gitswarm", "ops-test-5000", "key1"}; !slices.Equal(got, want) || req.ContentLength != int64(len(body)) {
			t.Errorf("got %q with Content-Length %d, want %q with %d", got, req.ContentLength, want, len(body))
		}
		return nil, refused
	})})
	if _, err := n.send(t.Context(), r, testMessage(r, time.Unix(5, 0))); !errors.Is(err, refused) || strings.Contains(err.Error(), "key1") {
		t.Errorf("got %v, want the transport's error, redacted", err)
	}
	for _, r := range []swarm.Receiver{{URL: "https://ops.test/%zz"}, {URL: "https://ops.test", Body: "{{why}}"}} {
		if _, err := n.send(t.Context(), r, testMessage(r, time.Now())); err == nil || errors.Is(err, refused) {
			t.Errorf("%+v: got %v, want an error before any request", r, err)
		}
	}
}
