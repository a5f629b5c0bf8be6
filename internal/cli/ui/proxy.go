package ui

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/api/forward"
)

// requestHeaders are the browser request headers that are forwarded to the daemon. Cookies are
// deliberately excluded.
var requestHeaders = []string{
	"Accept-Encoding", "Content-Type", "Last-Event-Id", "Upgrade", "Sec-WebSocket-Key", "Sec-WebSocket-Version",
}

// responseHeaders are the daemon response headers that are forwarded to the browser.
var responseHeaders = []string{"Content-Type", "Content-Encoding", "Cache-Control", forward.StaleHeader}

// newAPIProxy returns a reverse proxy that forwards /v1/ requests to the daemon with client's
// credentials.
func newAPIProxy(client *cli.Client) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasPrefix(r.URL.Path, "/v1/") {
			writeError(w, &failure.Failure{Status: http.StatusNotFound, Detail: "not found"})
			return
		}
		header := http.Header{}
		for _, name := range requestHeaders {
			if value := r.Header.Get(name); value != "" {
				header.Set(name, value)
			}
		}
		if header.Get("Upgrade") != "" {
			header.Set("Connection", "Upgrade")
		}
		resp, err := client.Send(r.Context(), r.Method, r.URL.EscapedPath(), r.URL.Query(), r.Body, header)
		if err != nil {
			writeError(w, err)
			return
		}
		defer resp.Body.Close()
		if daemon, ok := resp.Body.(io.ReadWriteCloser); ok && resp.StatusCode == http.StatusSwitchingProtocols {
			relayUpgrade(r.Context(), w, resp.Header, daemon)
			return
		}
		for _, name := range responseHeaders {
			if value := resp.Header.Get(name); value != "" {
				w.Header().Set(name, value)
			}
		}
		w.WriteHeader(resp.StatusCode)
		copyAndFlush(w, resp.Body)
	})
}

// copyAndFlush copies src to w and flushes after every read, so that streamed responses are not
// delayed.
func copyAndFlush(w http.ResponseWriter, src io.Reader) {
	control := http.NewResponseController(w)
	buffer := make([]byte, 32<<10)
	for {
		n, err := src.Read(buffer)
		if _, writeErr := w.Write(buffer[:n]); writeErr != nil || control.Flush() != nil || err != nil {
			return
		}
	}
}

// writeError writes err in the API's error format. Errors that did not come from the API become 502
// Bad Gateway.
func writeError(w http.ResponseWriter, err error) {
	failed := new(failure.Failure)
	if !errors.As(err, &failed) {
		failed = &failure.Failure{Status: http.StatusBadGateway, Detail: err.Error()}
	}
	failed.Title = http.StatusText(failed.Status)
	w.Header().Set("Content-Type", failed.ContentType(""))
	w.WriteHeader(failed.Status)
	_ = json.NewEncoder(w).Encode(failed) // fails only if the browser has disconnected
}
