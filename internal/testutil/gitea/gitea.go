// Package gitea runs a real Gitea server with one repository and an Actions runner for tests and
// demos, and provides a client for its API.
package gitea

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// User owns the repository. Bot is the cluster's account, which reads the repository, comments on
// pull requests and sets commit statuses.
const (
	User = "team"
	Bot  = "gitswarm"
)

// Server is a running Gitea instance.
type Server struct {
	URL      string // http://127.0.0.1:PORT
	BotToken string // API token of Bot

	dir    string
	repo   string
	token  string // API token of User
	cmd    *exec.Cmd
	log    *os.File
	client http.Client
}

// settings is the app.ini template. It allows running as root and sending webhooks to loopback
// without TLS verification.
const settings = `APP_NAME = Example
RUN_USER = %[4]s
WORK_PATH = %[1]s
I_AM_BEING_UNSAFE_RUNNING_AS_ROOT = true

[server]
HTTP_ADDR = 127.0.0.1
HTTP_PORT = %[2]s
ROOT_URL = %[3]s/
DISABLE_SSH = true
OFFLINE_MODE = true

[database]
DB_TYPE = sqlite3

[security]
INSTALL_LOCK = true

[webhook]
ALLOWED_HOST_LIST = loopback
SKIP_TLS_VERIFY = true

[actions]
ENABLED = true

[log]
LEVEL = Warn
`

// Start starts Gitea with its data in dir, and creates the users and an empty repository.
func Start(ctx context.Context, dir, repo string) (*Server, error) {
	return StartBehind(ctx, dir, repo, "")
}

// StartBehind is like Start, but for a server behind the reverse proxy at the given URL.
func StartBehind(ctx context.Context, dir, repo, front string) (*Server, error) {
	program, err := exec.LookPath("gitea")
	if err != nil {
		return nil, errors.New("gitea not found in PATH: install it from https://docs.gitea.com/installation/install-from-binary")
	}
	at, err := lab.FreeAddress()
	if err != nil {
		return nil, err
	}
	s := &Server{URL: "http://" + at, dir: dir, repo: repo}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	_, port, _ := strings.Cut(at, ":")
	if err := os.WriteFile(s.settings(), fmt.Appendf(nil, settings, dir, port, cmp.Or(front, s.URL), userName()), 0o600); err != nil {
		return nil, err
	}
	if err := s.prepare(ctx, program); err != nil {
		return nil, err
	}
	if s.log, err = os.Create(filepath.Join(dir, "log.txt")); err != nil {
		return nil, err
	}
	s.cmd = s.command(context.Background(), program, "web") // stopped by Close
	s.cmd.Stdout, s.cmd.Stderr = s.log, s.log
	if err := s.cmd.Start(); err != nil {
		return nil, fmt.Errorf("start gitea: %w", err)
	}
	err = lab.Poll(ctx, time.Minute, "gitea responds", func() bool { return s.Call(ctx, http.MethodGet, "/version", nil, nil) == nil })
	if err == nil {
		err = s.Call(ctx, http.MethodPost, "/user/repos", map[string]any{"name": repo, "default_branch": "main"}, nil)
	}
	if err == nil {
		err = s.Call(ctx, http.MethodPut, s.RepoPath("/collaborators/"+Bot), map[string]string{"permission": "write"}, nil)
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func userName() string {
	if os.Getuid() == 0 {
		return "root"
	}
	return os.Getenv("USER")
}

func (s *Server) settings() string { return filepath.Join(s.dir, "app.ini") }

func (s *Server) command(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, append(args, "--config", s.settings())...)
	cmd.Dir = s.dir
	cmd.Env = append(os.Environ(), "HOME="+s.dir)
	return cmd
}

// prepare creates the database, the users and their tokens.
func (s *Server) prepare(ctx context.Context, program string) error {
	create := []string{"admin", "user", "create", "--random-password", "--must-change-password=false", "--access-token", "--username"}
	for _, step := range []struct {
		token *string
		args  []string
	}{
		{new(string), []string{"migrate"}},
		{&s.token, append(create, User, "--email", User+"@example.org", "--admin", "--access-token-scopes", "write:repository,write:issue,write:user,write:organization")},
		{&s.BotToken, append(create, Bot, "--email", Bot+"@example.org", "--access-token-scopes", "write:repository,write:issue")},
	} {
		var stderr bytes.Buffer
		cmd := s.command(ctx, program, step.args...)
		cmd.Stderr = &stderr
		stdout, err := cmd.Output()
		if err != nil {
			return fmt.Errorf("gitea %s: %w\n%s%s", strings.Join(step.args, " "), err, stdout, stderr.Bytes())
		}
		if words := strings.Fields(string(stdout)); len(words) > 0 {
			*step.token = words[len(words)-1] // the token is printed last
		}
	}
	return nil
}

// CloneURL returns the repository's clone URL, including credentials.
func (s *Server) CloneURL() string {
	return strings.Replace(s.Repository(), "//", "//"+url.UserPassword(User, s.token).String()+"@", 1) + ".git"
}

// Repository returns the URL of the repository's web page.
func (s *Server) Repository() string { return s.URL + "/" + User + "/" + s.repo }

// Call sends an API request with a JSON body. If out is not nil, it decodes the response into out.
func (s *Server) Call(ctx context.Context, method, path string, in, out any) error {
	text, err := s.do(ctx, method, path, in)
	if err != nil || out == nil {
		return err
	}
	return json.Unmarshal(text, out)
}

// do sends an API request and returns the response body.
func (s *Server) do(ctx context.Context, method, path string, in any) ([]byte, error) {
	body, err := json.Marshal(in)
	if err != nil {
		return nil, err
	}
	request, err := http.NewRequestWithContext(ctx, method, s.URL+"/api/v1"+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", "token "+s.token)
	request.Header.Set("Content-Type", "application/json")
	response, err := s.client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode >= http.StatusBadRequest {
		err = fmt.Errorf("gitea: %s %s: %s: %s", method, path, response.Status, text)
	}
	return text, err
}

// RepoPath returns path prefixed with the repository's API path.
func (s *Server) RepoPath(path string) string { return "/repos/" + User + "/" + s.repo + path }

// Close stops the server.
func (s *Server) Close() error {
	defer s.client.CloseIdleConnections()
	if err := s.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		return fmt.Errorf("stop gitea: %w", err)
	}
	_ = s.cmd.Wait() // reports the signal
	return s.log.Close()
}
