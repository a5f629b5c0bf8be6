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

func TestEachKindOfReceiverGetsWhatItTakes(t *testing.T) {
	there := newChannel(t)
	n := New(Config{Log: slog.New(slog.DiscardHandler)})
	for _, c := range []struct {
		receiver swarm.Receiver
		body     string // a part of it
	}{
		{swarm.Receiver{URL: there.URL + "/hook"}, `"event":"rolled-back","stack":"example"`},
		{swarm.Receiver{URL: there.URL + "/api/webhooks/1/token/slack"}, `{"text":"This is a test, and nothing happened.\nstack example was rolled back: main@3f2c91a by gitswarm notify test`},
		{swarm.Receiver{URL: there.URL + "/bot", Body: `{"chat_id": 7, "text": "{{ text }}", "all": {{news}}}`}, `{"chat_id": 7, "text": "This is a test, and nothing happened.\nstack example`},
		{swarm.Receiver{URL: there.URL + "/topic", Body: "{{title}}", Headers: []swarm.NewsHeader{{Name: "Content-Type", Value: "text/plain"}, {Name: "Authorization", Value: "Bearer hunter2"}}}, "test: stack example was rolled back"},
	} {
		r := completed(c.receiver)
		r.Name = "ops"
		if err := check(t.Context(), r); err != nil {
			t.Errorf("%s: %v", r.URL, err)
			continue
		}
		answer, err := n.post(t.Context(), r, sample(r, time.Now()))
		got := there.calls()
		if last := got[len(got)-1]; err != nil || !strings.HasPrefix(last.body, c.body) && !strings.Contains(last.body, c.body) {
			t.Errorf("%s got %s: %v", r.URL, last.body, err)
		}
		if !strings.Contains(answer, "answers 200 OK: seen") || strings.Contains(answer, "hunter2") || strings.Contains(answer, "token") {
			t.Errorf("the answer is shown as %q", answer)
		}
	}
}

func TestARedirectIsNotFollowed(t *testing.T) {
	there := newChannel(t)
	there.refuse = []int{http.StatusFound}
	n := New(Config{Log: slog.New(slog.DiscardHandler)})
	r := completed(swarm.Receiver{Name: "ops", URL: there.URL + "/secret-path"})
	_, err := n.post(t.Context(), r, sample(r, time.Now()))
	if err == nil || !strings.Contains(err.Error(), "302 Found") || strings.Contains(err.Error(), "secret-path") || len(there.calls()) != 1 {
		t.Errorf("%v, after %d requests", err, len(there.calls()))
	}
	there.Close()
	if _, err := n.post(t.Context(), r, sample(r, time.Now())); err == nil || strings.Contains(err.Error(), "secret-path") {
		t.Errorf("nobody listens: %v", err)
	}
}

func TestAReceiverThatCouldGetNothingIsRefused(t *testing.T) {
	for want, r := range map[string]swarm.Receiver{
		"is no name":             {Name: "Ops!", URL: "https://example.org/hook"},
		"no URL with a host":     {Name: "ops", URL: "hunter2"},
		"not ftp://":             {Name: "ops", URL: "ftp://example.org/hunter2"},
		`there is no news "all"`: {Name: "ops", URL: "https://example.org/", On: []swarm.NewsEvent{"all"}},
		"is no pattern":          {Name: "ops", URL: "https://example.org/", Stacks: []string{"[a"}},
		"the body has {{why}}":   {Name: "ops", URL: "https://example.org/", Body: `{"text": "{{why}}"}`},
		"the body is no JSON":    {Name: "ops", URL: "https://example.org/", Body: `{"text": {{text}}}`},
		"cannot be sent":         {Name: "ops", URL: "https://example.org/", Headers: []swarm.NewsHeader{{Name: "A B", Value: "hunter2"}}},
		"needs a sender":         {Name: "ops", URL: "smtp://mail.example.org"},
		"is no e-mail address":   {Name: "ops", URL: "smtp://ana@example.org:hunter2@mail.example.org", To: []string{"ops"}},
	} {
		err := check(t.Context(), completed(r))
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v", want, err)
		}
	}
}

func TestNobodyIsCalledByANameInACommit(t *testing.T) {
	got := forChat("shop failed: main@3f2c91a by @channel <!here> @everyone")
	if strings.Contains(got, "@channel") || strings.Contains(got, "<!") || strings.Contains(got, "@everyone") || !strings.Contains(got, "main@3f2c91a") {
		t.Error(got)
	}
}

// postOffice is a mail server with STARTTLS and a password, or with neither.
type postOffice struct {
	net.Listener
	identity *tls.Config // nil: it has no TLS
	letters  chan string

	anonymous atomic.Bool // it takes mail without a login
}

func newPostOffice(t *testing.T, secure bool) (*postOffice, *x509.CertPool) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	o, roots := &postOffice{Listener: listener, letters: make(chan string, 9)}, x509.NewCertPool()
	if secure {
		https := httptest.NewTLSServer(nil)
		defer https.Close()
		o.identity = &tls.Config{Certificates: https.TLS.Certificates}
		roots.AddCert(https.Certificate())
	}
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go o.serve(conn)
		}
	}()
	return o, roots
}

// serve speaks as much of RFC 5321 as a letter needs.
func (o *postOffice) serve(conn net.Conn) {
	defer func() { conn.Close() }()
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	lines := bufio.NewScanner(conn)
	secure, known := false, o.identity == nil || o.anonymous.Load()
	fmt.Fprint(conn, "220 post office\r\n")
	for lines.Scan() {
		verb, rest, _ := strings.Cut(lines.Text(), " ")
		switch strings.ToUpper(verb) {
		case "EHLO":
			switch {
			case o.identity == nil:
				fmt.Fprint(conn, "250 post office\r\n")
			case secure:
				fmt.Fprint(conn, "250-post office\r\n250 AUTH PLAIN\r\n")
			default:
				fmt.Fprint(conn, "250-post office\r\n250 STARTTLS\r\n")
			}
		case "STARTTLS":
			fmt.Fprint(conn, "220 go on\r\n")
			conn = tls.Server(conn, o.identity)
			lines, secure = bufio.NewScanner(conn), true
		case "AUTH":
			if known = rest == "PLAIN "+base64.StdEncoding.EncodeToString([]byte("\x00ana\x00hunter2")); known {
				fmt.Fprint(conn, "235 welcome\r\n")
			} else {
				fmt.Fprintf(conn, "535 nobody has %s\r\n", rest)
			}
		case "DATA":
			fmt.Fprint(conn, "354 write\r\n")
			var letter strings.Builder
			for lines.Scan() && lines.Text() != "." {
				letter.WriteString(lines.Text() + "\n")
			}
			o.letters <- letter.String()
			fmt.Fprint(conn, "250 taken\r\n")
		case "QUIT":
			fmt.Fprint(conn, "221 bye\r\n")
			return
		default:
			if !known {
				fmt.Fprint(conn, "530 who are you?\r\n")
				continue
			}
			fmt.Fprint(conn, "250 fine\r\n")
		}
	}
}

func TestEMailIsSentEncryptedWhereThereIsAPassword(t *testing.T) {
	office, roots := newPostOffice(t, true)
	n := New(Config{Roots: roots, Log: slog.New(slog.DiscardHandler)})
	r := completed(swarm.Receiver{Name: "people", URL: "smtp://ana:hunter2@" + office.Addr().String(), From: "Gitswarm <swarm@example.org>", To: []string{"ops@example.org", "ben@example.org"}})
	if strings.Contains(r.URL, "hunter2") || r.Kind != swarm.ReceiverEmail {
		t.Errorf("%+v", r)
	}
	answer, err := n.post(t.Context(), r, sample(r, time.Now()))
	if err != nil || !strings.Contains(answer, "has taken the message") {
		t.Fatal(answer, err)
	}
	letter := <-office.letters
	for _, want := range []string{"Subject: gitswarm: test: stack example was rolled back", "To: <ops@example.org>, <ben@example.org>", "Message-ID: <gitswarm.people-test-", "@example.org>", "Auto-Submitted: auto-generated", "nothing happened"} {
		if !strings.Contains(letter, want) {
			t.Errorf("the letter lacks %q:\n%s", want, letter)
		}
	}

	r.Password = "hunter3"
	if _, err := n.post(t.Context(), r, sample(r, time.Now())); err == nil || strings.Contains(err.Error(), "hunter3") {
		t.Errorf("with a wrong password: %v", err)
	}
	open, _ := newPostOffice(t, false)
	r.URL = "smtp://ana@" + open.Addr().String()
	if _, err := n.post(t.Context(), r, sample(r, time.Now())); err == nil || len(open.letters) > 0 {
		t.Error("a password is sent without TLS")
	}
	r.Password = ""
	if _, err := n.post(t.Context(), r, sample(r, time.Now())); err != nil || len(open.letters) != 1 {
		t.Errorf("without a password: %v", err)
	}
}

func TestATestSaysWhatTheReceiverAnswers(t *testing.T) {
	state, ops := newStore(t), newChannel(t)
	n := New(Config{Store: state, Log: slog.New(slog.DiscardHandler)})
	r := swarm.Receiver{Name: "ops", URL: ops.URL + "/a-secret"}
	if err := n.SetReceiver(t.Context(), r, "ana"); err != nil {
		t.Fatal(err)
	}
	if said, err := n.TestReceiver(t.Context(), "ops"); err != nil || !strings.Contains(said, "200 OK: seen •••") {
		t.Error(said, err)
	}
	for _, event := range state.View().Events(0, 0) {
		if strings.Contains(event.Text, "a-secret") {
			t.Errorf("an event says %s", event.Text)
		}
	}
	propose(t, state, store.Command{DropReceiver: &r.Name})
	if _, err := n.TestReceiver(t.Context(), "ops"); err == nil {
		t.Error("a receiver that was removed gets a test")
	}
}

func TestASelfSignedMailServerGetsMailButNoPassword(t *testing.T) {
	office, _ := newPostOffice(t, true)
	n := New(Config{Log: slog.New(slog.DiscardHandler)})
	r := completed(swarm.Receiver{Name: "people", URL: "smtp://ana:hunter2@" + office.Addr().String(), From: "swarm@example.org", To: []string{"ops@example.org"}})
	if _, err := n.post(t.Context(), r, sample(r, time.Now())); err == nil || len(office.letters) > 0 {
		t.Error("a password is sent to a server whose certificate is not trusted")
	}
	r.Password = ""
	office.anonymous.Store(true)
	if _, err := n.post(t.Context(), r, sample(r, time.Now())); err != nil || len(office.letters) != 1 {
		t.Errorf("without a password: %v", err)
	}
}

func TestOptionsOfAnotherKindOfReceiverAreRefused(t *testing.T) {
	for _, r := range []swarm.Receiver{
		{Name: "ops", URL: "https://example.org/hook", To: []string{"ops@example.org"}},
		{Name: "ops", URL: "https://example.org/hook", Password: "hunter2"},
		{Name: "ops", URL: "smtp://localhost:25", From: "a@example.org", To: []string{"b@example.org"}, Body: "{{text}}"},
	} {
		if err := check(t.Context(), completed(r)); err == nil {
			t.Errorf("%+v is accepted", r)
		}
	}
}
