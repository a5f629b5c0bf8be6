//go:build unix

package volume

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/cli"
)

// downloadWithHangup downloads a backup into dir, and sends SIGHUP once the partial file exists.
// The daemon then calls rest before it ends the response.
func downloadWithHangup(t *testing.T, dir string, rest func(*http.Request)) error {
	socket := filepath.Join(t.TempDir(), "s")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.(http.Flusher).Flush()
		for files := []os.DirEntry(nil); len(files) == 0 && r.Context().Err() == nil; time.Sleep(time.Millisecond) {
			files, _ = os.ReadDir(dir)
		}
		if err := syscall.Kill(os.Getpid(), syscall.SIGHUP); err != nil {
			t.Error(err)
		}
		rest(r)
	})
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: handler}}
	server.Start()
	defer server.Close()

	cmd := downloadCommand(&cli.App{Host: "unix://" + socket, Stdout: io.Discard, Stderr: io.Discard})
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	cmd.SetArgs([]string{"shop/data", "-o", filepath.Join(dir, "dump.sql")})
	return cmd.ExecuteContext(t.Context())
}

func TestHangupRemovesPartialFile(t *testing.T) {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP) // the tests themselves may run under nohup
	defer signal.Reset(syscall.SIGHUP)
	dir := t.TempDir()
	err := downloadWithHangup(t, dir, func(r *http.Request) {
		select {
		case <-r.Context().Done():
		case <-time.After(time.Minute):
		}
	})
	if files, _ := os.ReadDir(dir); err == nil || len(files) > 0 {
		t.Errorf("got error %v and files %v, want an error and no file", err, files)
	}
}

func TestNohupDownloadCompletes(t *testing.T) {
	signal.Ignore(syscall.SIGHUP)
	defer signal.Reset(syscall.SIGHUP)
	err := downloadWithHangup(t, t.TempDir(), func(*http.Request) {
		if !signal.Ignored(syscall.SIGHUP) {
			t.Error("the command handles SIGHUP")
		}
	})
	if err != nil {
		t.Error(err)
	}
}
