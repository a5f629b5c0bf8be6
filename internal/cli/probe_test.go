package cli

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestClientWarnsOnlyIfTheDaemonHangs(t *testing.T) {
	for name, tt := range map[string]struct {
		dial, request, probe time.Duration
		warnings             int
	}{
		"fast":            {},
		"slow request":    {request: time.Hour},
		"password prompt": {dial: time.Minute},
		"short pause":     {request: 9 * time.Second, probe: time.Minute},
		"hung":            {request: time.Minute, probe: time.Minute, warnings: 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			var stderr strings.Builder
			client := newSocketClient(&App{Stderr: &stderr}, "s")
			client.token = "secret"
			serve := func(conn net.Conn) {
				defer conn.Close()
				request, err := http.ReadRequest(bufio.NewReader(conn))
				if err != nil {
					return
				}
				if request.Header.Get("Authorization") != "Bearer secret" {
					t.Errorf("%s: %s has no token", name, request.URL)
				}
				time.Sleep(map[string]time.Duration{"/v1/status": tt.request, "/v1/version": tt.probe}[request.URL.Path])
				_, _ = io.WriteString(conn, "HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n{}") // a probe may have given up
			}
			client.http.Transport = &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
				time.Sleep(tt.dial)
				near, far := net.Pipe()
				go serve(far)
				return near, nil
			}}
			for range 2 {
				if err := client.Get(t.Context(), "/v1/status", nil, new(any)); err != nil {
					t.Errorf("%s: %v", name, err)
				}
			}
			time.Sleep(2 * time.Minute)        // abandoned probes end
			client.http.CloseIdleConnections() // one that was canceled during its dial leaves an unused connection
			if strings.Count(stderr.String(), "is not responding") != tt.warnings {
				t.Errorf("%s: got %q, want %d warnings", name, &stderr, tt.warnings)
			}
		})
	}
}
