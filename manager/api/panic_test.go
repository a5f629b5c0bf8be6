package api

import (
	"bytes"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestHandlerPanicIsLoggedWithItsStack(t *testing.T) {
	for cause, wantLogged := range map[any]bool{"planted": true, http.ErrAbortHandler: false} {
		var log bytes.Buffer
		handler := http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(cause) })
		server := httptest.NewServer(logPanics(handler, slog.New(slog.NewTextHandler(&log, nil))))
		if _, err := server.Client().Get(server.URL); err == nil {
			t.Errorf("panic(%v): the client got a response", cause)
		}
		server.Close()
		if logged := strings.Contains(log.String(), "panic_test.go"); logged != wantLogged {
			t.Errorf("panic(%v): stack logged = %t, want %t:\n%s", cause, logged, wantLogged, &log)
		}
	}
}
