package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/cli/contexts"
)

// Commands that wait reconnect only after ErrUnreachable.
func TestConnectionTimeoutMeansUnreachable(t *testing.T) {
	client, err := NewClient(&App{}, contexts.Context{Host: "https://127.0.0.1:2380"})
	if err != nil {
		t.Fatal(err)
	}
	client.http.Transport = &http.Transport{DialContext: (&net.Dialer{Deadline: time.Unix(1, 0)}).DialContext}

	_, _, fetchErr := askAuthority(t.Context(), client.http.Transport, client.base)
	for _, err := range []error{fetchErr, client.Get(t.Context(), "/v1/status", nil, new(any))} {
		if !errors.Is(err, ErrUnreachable) || !strings.Contains(err.Error(), "firewall") {
			t.Errorf("got %v, want ErrUnreachable with a remedy", err)
		}
	}

	expired, cancel := context.WithDeadline(t.Context(), time.Unix(1, 0))
	defer cancel()
	if err := client.Get(expired, "/v1/status", nil, new(any)); errors.Is(err, ErrUnreachable) {
		t.Errorf("the caller's own deadline: got %v", err)
	}
}

func TestRefusedConnectionSuggestsAnotherManager(t *testing.T) {
	client := &Client{host: "https://m1:2380", saved: contexts.Context{Name: "prod"}}
	text := client.unreachable(&net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}).Error()
	if !strings.Contains(text, "context add prod --replace --host") || strings.Contains(text, "--ca-pin") {
		t.Errorf("got %q, want the command that selects another manager, and no advice on pins", text)
	}
}

func TestBrokenStreamDeliversNoHalfLine(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, "whole\nhal")
		_ = http.NewResponseController(w).Flush()
		panic(http.ErrAbortHandler)
	}))
	defer server.Close()
	client, err := NewClient(&App{}, contexts.Context{Host: server.URL})
	if err != nil {
		t.Fatal(err)
	}
	client.http.Transport = server.Client().Transport
	var got string
	err = client.Stream(t.Context(), "/v1/logs", nil, func(line []byte) error { got += string(line); return nil })
	if got != "whole" || !errors.Is(err, ErrStreamEnded) {
		t.Errorf("got %q, %v; want the whole line and ErrStreamEnded", got, err)
	}
}
