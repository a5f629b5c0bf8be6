package stack

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/cli"
)

func TestScaleSkipsDryRunOnlyIfUnsupported(t *testing.T) {
	for status, wantOK := range map[int]bool{http.StatusUnprocessableEntity: true, http.StatusServiceUnavailable: false} {
		socket := filepath.Join(t.TempDir(), "s")
		listener, err := net.Listen("unix", socket)
		if err != nil {
			t.Fatal(err)
		}
		server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) })}
		go func() { _ = server.Serve(listener) }() // returns when the server is closed
		t.Cleanup(func() { server.Close() })

		app := &cli.App{Host: "unix://" + socket, Stdin: strings.NewReader(""), Stdout: io.Discard, Stderr: io.Discard}
		if err := confirmScale(t.Context(), app, "shop", map[string]int{"db": 2}, false); (err == nil) != wantOK {
			t.Errorf("dry run with status %d: confirmScale = %v", status, err)
		}
	}
}

func TestScaleThatHidesDataNeedsYesInScripts(t *testing.T) {
	for _, c := range []struct {
		response  string
		yes, want bool
	}{{`{}`, false, true}, {`{"warnings": ["hides files"]}`, false, false}, {`{"warnings": ["hides files"]}`, true, true}} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, c.response) }))
		t.Cleanup(server.Close)
		dial := func(context.Context) (net.Conn, error) { return net.Dial("tcp", server.Listener.Addr().String()) }
		app := &cli.App{Host: "unix:///fake", Dial: dial, Stdin: strings.NewReader(""), Stdout: io.Discard, Stderr: io.Discard}
		if err := confirmScale(t.Context(), app, "shop", map[string]int{"web": 1}, c.yes); (err == nil) != c.want {
			t.Errorf("response %s, --yes %t: confirmScale = %v", c.response, c.yes, err)
		}
	}
}
