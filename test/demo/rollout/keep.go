package main

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cgi"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/narrator"
)

// Offsets from the -port flag.
const (
	appPortOffset = iota
	uiPortOffset
	gitPortOffset
)

func choosePort(offset int) (int, error) {
	if *firstPort == 0 {
		return lab.FreePort()
	}
	return *firstPort + offset, nil
}

const keepMessage = `the demo keeps running until you press Ctrl-C

  Web UI:       %s
  Application:  http://127.0.0.1:%d/
  Repository:   %s

The web UI's link logs in one browser. To deploy v1, v2, v3 (broken) or v4, run in another terminal:

  git clone %[3]s && cd hello
  sed -i 's/^TAG=.*/TAG=v2/' web/.env
  git commit -am 'Deploy v2' && git push
%[4]s`

const cliMessage = `
To use the CLI, for example "gitswarm status", or "gitswarm ui" for another link:

  alias gitswarm='%s%q --host unix://%s'
`

// cliHelp is empty in a VM, whose socket the host cannot reach.
func (s *stage) cliHelp() string {
	if *guestAddress != "" {
		return ""
	}
	sudo := ""
	if os.Getenv("SUDO_UID") != "" {
		sudo = "sudo "
	}
	return fmt.Sprintf(cliMessage, sudo, s.Lab.Bin, s.Lab.Socket())
}

// keepRunning serves the web UI and the repository until ctx is done.
func (s *stage) keepRunning(ctx context.Context) error {
	repository, stopGit, err := s.serveGit()
	if err != nil {
		return fmt.Errorf("serve the repository: %w", err)
	}
	defer stopGit()
	err = s.serveUI(ctx, func(link string) { s.Say(keepMessage, link, s.port, repository, s.cliHelp()) })
	if errors.Is(context.Cause(ctx), narrator.ErrInterrupted) {
		return nil
	}
	return err
}

// serveGit serves the repository over HTTP, because its directory belongs to root and may be in a
// VM. A push runs containers, so the URL contains a secret that other local users do not know.
func (s *stage) serveGit() (url string, stop func(), err error) {
	git, err := exec.LookPath("git")
	if err != nil {
		return "", nil, err
	}
	port, err := choosePort(gitPortOffset)
	if err != nil {
		return "", nil, err
	}
	listener, err := net.Listen("tcp", net.JoinHostPort(cmp.Or(*guestAddress, "127.0.0.1"), strconv.Itoa(port)))
	if err != nil {
		return "", nil, err
	}
	path := "/" + strings.ToLower(rand.Text()) + "/" + filepath.Base(s.repo.Bare)
	mux := http.NewServeMux()
	mux.Handle(path+"/", bufferBody(&cgi.Handler{
		Path: git, Args: []string{"http-backend"}, Root: path,
		Env: []string{"GIT_PROJECT_ROOT=" + s.repo.Bare, "GIT_HTTP_EXPORT_ALL=1", "REMOTE_USER=demo"},
	}))
	server := &http.Server{Handler: mux, ReadHeaderTimeout: time.Minute}
	go server.Serve(listener) //nolint:errcheck // stop ends it
	return fmt.Sprintf("http://127.0.0.1:%d%s", port, path), func() { _ = server.Close() }, nil
}

// bufferBody gives requests a length. Git sends large pushes in chunks, which package cgi refuses.
func bufferBody(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		r = r.Clone(r.Context())
		r.Body, r.ContentLength, r.TransferEncoding = io.NopCloser(bytes.NewReader(body)), int64(len(body)), nil
		next.ServeHTTP(w, r)
	})
}

// serveUI runs `gitswarm ui` until it exits or ctx is done, and passes its login link to ready.
func (s *stage) serveUI(ctx context.Context, ready func(link string)) error {
	number, err := choosePort(uiPortOffset)
	if err != nil {
		return err
	}
	port := strconv.Itoa(number)
	if *guestAddress != "" { // the command listens only on the loopback address
		listener, err := net.Listen("tcp", net.JoinHostPort(*guestAddress, port))
		if err != nil {
			return err
		}
		defer listener.Close()
		go lab.Relay(listener, net.JoinHostPort("127.0.0.1", port))
	}
	var stderr bytes.Buffer
	cmd := s.Lab.CLI(ctx, "ui", "--no-browser", "--port", port)
	cmd.Stderr = &stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM} // Ctrl-C must cancel ctx first
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start the web UI: %w", err)
	}
	if lines := bufio.NewScanner(stdout); lines.Scan() {
		ready(lines.Text())
	}
	_ = cmd.Wait() // ProcessState has the result
	return fmt.Errorf("gitswarm ui exited (%s): %s", cmd.ProcessState, &stderr)
}
