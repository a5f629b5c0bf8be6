package notify

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestPayloadMatchesReceiverKind(t *testing.T) {
	hook := newFakeWebhook(t)
	n := New(Config{Log: slog.New(slog.DiscardHandler)})
	for _, c := range []struct {
		receiver swarm.Receiver
		body     string // expected substring
	}{
		{swarm.Receiver{URL: hook.URL + "/hook"}, `"event":"rolled-back","stack":"example"`},
		{swarm.Receiver{URL: hook.URL + "/api/webhooks/1/token/slack"}, `{"text":"This is a test notification. No action is needed.\nstack example was rolled back: main@3f2c91a by gitswarm notify test`},
		{swarm.Receiver{URL: hook.URL + "/bot", Body: `{"chat_id": 7, "text": "{{ text }}", "all": {{news}}}`}, `{"chat_id": 7, "text": "This is a test notification. No action is needed.\nstack example`},
		{swarm.Receiver{URL: hook.URL + "/topic", Body: "{{title}}", Headers: []swarm.NewsHeader{{Name: "Content-Type", Value: "text/plain"}, {Name: "Authorization", Value: "Bearer hunter2"}}}, "test: stack example was rolled back"},
	} {
		r := withDefaults(c.receiver)
		r.Name = "ops"
		if err := validateReceiver(t.Context(), r); err != nil {
			t.Errorf("%s: %v", r.URL, err)
			continue
		}
		result, err := n.send(t.Context(), r, testMessage(r, time.Now()))
		got := hook.calls()
		if last := got[len(got)-1]; err != nil || !strings.HasPrefix(last.body, c.body) && !strings.Contains(last.body, c.body) {
			t.Errorf("%s got %s: %v", r.URL, last.body, err)
		}
		if !strings.Contains(result, "returned 200 OK: seen") || strings.Contains(result, "hunter2") || strings.Contains(result, "token") {
			t.Errorf("got result %q, want the status with secrets redacted", result)
		}
	}
}

func TestRedirectIsNotFollowed(t *testing.T) {
	hook := newFakeWebhook(t)
	hook.statusCodes = []int{http.StatusFound}
	n := New(Config{Log: slog.New(slog.DiscardHandler)})
	r := withDefaults(swarm.Receiver{Name: "ops", URL: hook.URL + "/secret-path"})
	_, err := n.send(t.Context(), r, testMessage(r, time.Now()))
	if err == nil || !strings.Contains(err.Error(), "302 Found") || strings.Contains(err.Error(), "secret-path") || len(hook.calls()) != 1 {
		t.Errorf("got error %v after %d requests, want a redacted 302 after 1", err, len(hook.calls()))
	}
	hook.Close()
	if _, err := n.send(t.Context(), r, testMessage(r, time.Now())); err == nil || strings.Contains(err.Error(), "secret-path") {
		t.Errorf("server closed: got %v, want a redacted error", err)
	}
}

func TestInvalidReceiverIsRejected(t *testing.T) {
	for want, r := range map[string]swarm.Receiver{
		"invalid receiver name":       {Name: "Ops!", URL: "https://example.org/hook"},
		"must be a URL with a host":   {Name: "ops", URL: "hunter2"},
		"not ftp://":                  {Name: "ops", URL: "ftp://example.org/hunter2"},
		`unknown event "all"`:         {Name: "ops", URL: "https://example.org/", On: []swarm.NotificationEvent{"all"}},
		"invalid stack name pattern":  {Name: "ops", URL: "https://example.org/", Stacks: []string{"[a"}},
		"unknown placeholder {{why}}": {Name: "ops", URL: "https://example.org/", Body: `{"text": "{{why}}"}`},
		"the body is not valid JSON":  {Name: "ops", URL: "https://example.org/", Body: `{"text": {{text}}}`},
		"invalid header":              {Name: "ops", URL: "https://example.org/", Headers: []swarm.NewsHeader{{Name: "A B", Value: "hunter2"}}},
		"needs a sender":              {Name: "ops", URL: "smtp://mail.example.org"},
		"invalid email address":       {Name: "ops", URL: "smtp://ana@example.org:hunter2@mail.example.org", To: []string{"ops"}},
	} {
		err := validateReceiver(t.Context(), withDefaults(r))
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("want an error containing %q, got %v", want, err)
		}
	}
}

func TestChatMentionsAreEscaped(t *testing.T) {
	got := escapeForChat("shop failed: main@3f2c91a by @channel <!here> @everyone")
	if strings.Contains(got, "@channel") || strings.Contains(got, "<!") || strings.Contains(got, "@everyone") || !strings.Contains(got, "main@3f2c91a") {
		t.Error(got)
	}
}

// fakeSMTP is a mail server that either offers STARTTLS and requires a password, or does neither.
type fakeSMTP struct {
	net.Listener
	tlsConfig *tls.Config // nil disables TLS
	messages  chan string

	anonymous atomic.Bool // accept mail without authentication
}

func newFakeSMTP(t *testing.T, secure bool) (*fakeSMTP, *x509.CertPool) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	s, roots := &fakeSMTP{Listener: listener, messages: make(chan string, 9)}, x509.NewCertPool()
	if secure {
		https := httptest.NewTLSServer(nil)
		defer https.Close()
		s.tlsConfig = &tls.Config{Certificates: https.TLS.Certificates}
		roots.AddCert(https.Certificate())
	}
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go s.serve(conn)
		}
	}()
	return s, roots
}

// serve implements enough of RFC 5321 to receive a message.
func (s *fakeSMTP) serve(conn net.Conn) {
	defer func() { conn.Close() }()
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	lines := bufio.NewScanner(conn)
	secure, authenticated := false, s.tlsConfig == nil || s.anonymous.Load()
	fmt.Fprint(conn, "220 localhost\r\n")
	for lines.Scan() {
		verb, rest, _ := strings.Cut(lines.Text(), " ")
		switch strings.ToUpper(verb) {
		case "EHLO":
			switch {
			case s.tlsConfig == nil:
				fmt.Fprint(conn, "250 localhost\r\n")
			case secure:
				fmt.Fprint(conn, "250-localhost\r\n250 AUTH PLAIN\r\n")
			default:
				fmt.Fprint(conn, "250-localhost\r\n250 STARTTLS\r\n")
			}
		case "STARTTLS":
			fmt.Fprint(conn, "220 ready to start TLS\r\n")
			conn = tls.Server(conn, s.tlsConfig)
			lines, secure = bufio.NewScanner(conn), true
		case "AUTH":
			if authenticated = rest == "PLAIN "+base64.StdEncoding.EncodeToString([]byte("\x00ana\x00hunter2")); authenticated {
				fmt.Fprint(conn, "235 welcome\r\n")
			} else {
				fmt.Fprintf(conn, "535 authentication failed: %s\r\n", rest)
			}
		case "DATA":
			fmt.Fprint(conn, "354 start mail input\r\n")
			var msg strings.Builder
			for lines.Scan() && lines.Text() != "." {
				msg.WriteString(lines.Text() + "\n")
			}
			if strings.Contains(msg.String(), "spam") {
				fmt.Fprint(conn, "554 5.7.1 message content rejected\r\n")
				continue
			}
			s.messages <- msg.String()
			fmt.Fprint(conn, "250 queued\r\n")
		case "QUIT":
			fmt.Fprint(conn, "221 bye\r\n")
			return
		default:
			if !authenticated {
				fmt.Fprint(conn, "530 authentication required\r\n")
				continue
			}
			switch {
			case strings.HasPrefix(rest, "TO:<gone@"):
				fmt.Fprint(conn, "550 5.1.1 user unknown\r\n")
			case strings.HasPrefix(rest, "TO:<full@"):
				fmt.Fprint(conn, "452 4.2.2 mailbox full\r\n")
			default:
				fmt.Fprint(conn, "250 OK\r\n")
			}
		}
	}
}

func TestEmailWithPasswordRequiresTLS(t *testing.T) {
	server, roots := newFakeSMTP(t, true)
	n := New(Config{Roots: roots, Log: slog.New(slog.DiscardHandler)})
	r := withDefaults(swarm.Receiver{Name: "people", URL: "smtp://ana:hunter2@" + server.Addr().String(), From: "Gitswarm <swarm@example.org>", To: []string{"ops@example.org", "ben@example.org"}})
	if strings.Contains(r.URL, "hunter2") || r.Kind != swarm.ReceiverEmail {
		t.Errorf("%+v", r)
	}
	result, err := n.send(t.Context(), r, testMessage(r, time.Now()))
	if err != nil || !strings.Contains(result, "accepted the message") {
		t.Fatal(result, err)
	}
	msg := <-server.messages
	for _, want := range []string{"Subject: gitswarm: test: stack example was rolled back", "To: <ops@example.org>, <ben@example.org>", "Message-ID: <gitswarm.people-test-", "@example.org>", "Auto-Submitted: auto-generated", "No action is needed"} {
		if !strings.Contains(msg, want) {
			t.Errorf("message does not contain %q:\n%s", want, msg)
		}
	}

	r.Password = "hunter3"
	if _, err := n.send(t.Context(), r, testMessage(r, time.Now())); err == nil || strings.Contains(err.Error(), "hunter3") {
		t.Errorf("with a wrong password: %v", err)
	}
	plaintext, _ := newFakeSMTP(t, false)
	r.URL = "smtp://ana@" + plaintext.Addr().String()
	if _, err := n.send(t.Context(), r, testMessage(r, time.Now())); err == nil || len(plaintext.messages) > 0 {
		t.Error("password was sent without TLS")
	}
	r.Password = ""
	if _, err := n.send(t.Context(), r, testMessage(r, time.Now())); err != nil || len(plaintext.messages) != 1 {
		t.Errorf("without a password: %v", err)
	}
}

func TestTestReceiverReturnsResponse(t *testing.T) {
	state, ops := newStore(t), newFakeWebhook(t)
	n := New(Config{Store: state, Log: slog.New(slog.DiscardHandler)})
	r := swarm.Receiver{Name: "ops", URL: ops.URL + "/a-secret"}
	if err := n.SetReceiver(t.Context(), r, "ana"); err != nil {
		t.Fatal(err)
	}
	if result, err := n.TestReceiver(t.Context(), "ops"); err != nil || !strings.Contains(result, "200 OK: seen •••") {
		t.Error(result, err)
	}
	for _, event := range state.View().Events(0, 0) {
		if strings.Contains(event.Text, "a-secret") {
			t.Errorf("event leaks the URL: %s", event.Text)
		}
	}
	propose(t, state, store.Command{DropReceiver: &r.Name})
	if _, err := n.TestReceiver(t.Context(), "ops"); err == nil {
		t.Error("TestReceiver succeeded for a removed receiver")
	}
}

func TestSelfSignedMailServerGetsNoPassword(t *testing.T) {
	server, _ := newFakeSMTP(t, true)
	n := New(Config{Log: slog.New(slog.DiscardHandler)})
	r := withDefaults(swarm.Receiver{Name: "people", URL: "smtp://ana:hunter2@" + server.Addr().String(), From: "swarm@example.org", To: []string{"ops@example.org"}})
	if _, err := n.send(t.Context(), r, testMessage(r, time.Now())); err == nil || len(server.messages) > 0 {
		t.Error("password was sent to a server with an untrusted certificate")
	}
	r.Password = ""
	server.anonymous.Store(true)
	if _, err := n.send(t.Context(), r, testMessage(r, time.Now())); err != nil || len(server.messages) != 1 {
		t.Errorf("without a password: %v", err)
	}
}

func TestOptionsOfOtherReceiverKindAreRejected(t *testing.T) {
	for _, r := range []swarm.Receiver{
		{Name: "ops", URL: "https://example.org/hook", To: []string{"ops@example.org"}},
		{Name: "ops", URL: "https://example.org/hook", Password: "hunter2"},
		{Name: "ops", URL: "smtp://localhost:25", From: "a@example.org", To: []string{"b@example.org"}, Body: "{{text}}"},
	} {
		if err := validateReceiver(t.Context(), withDefaults(r)); err == nil {
			t.Errorf("%+v was accepted, want an error", r)
		}
	}
}

func TestUserAndPasswordOfURLAreSentAndRedacted(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		user, password, _ := r.BasicAuth()
		if user != "alerts" || password != "s3/cret" {
			w.WriteHeader(http.StatusUnauthorized)
		}
		fmt.Fprint(w, user, " ", password, " ", r.Header.Get("Authorization"))
	}))
	defer server.Close()
	r := withDefaults(swarm.Receiver{Name: "ops", URL: strings.Replace(server.URL, "://", "://alerts:s3%2Fcret@", 1)})
	result, err := New(Config{Log: slog.New(slog.DiscardHandler)}).send(t.Context(), r, testMessage(r, time.Now()))
	if err != nil || !strings.HasSuffix(result, "200 OK: ••• ••• Basic •••") {
		t.Errorf("got %q, %v, want a success without the credentials", result, err)
	}
}
