package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/testutil/gitea"
	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/narrator"
)

// A stage is the environment that the demo runs in.
type stage struct {
	*narrator.Local
	forge    *gitea.Server
	runner   *gitea.Runner
	provider provider
	source   string // ID of the repository's source
	repo     *lab.Repo
	lastRun  int // ID of the last CI run that was checked

	timeout     time.Duration // of until
	screenshots string        // output directory; empty disables screenshots

	api, https string         // the daemon's listen addresses
	roots      *x509.CertPool // the cluster's CA for ingress certificates
}

// newStage creates a lab and runs the steps that set it up.
func newStage(ctx context.Context, out io.Writer, screenshots string, setUp []step) (*stage, error) {
	local, err := narrator.NewLocal(ctx, out, lab.New)
	if err != nil {
		return nil, err
	}
	s := &stage{Local: local, screenshots: screenshots, timeout: waitTimeout}
	for _, step := range setUp {
		if err := step(s, ctx); err != nil {
			return nil, errors.Join(err, s.cleanup())
		}
	}
	return s, nil
}

func (s *stage) pushImages(ctx context.Context) error {
	for tag, env := range map[string][]string{"v1": nil, "v2": nil, "v3": nil, "v4": {"APP_EXIT_AFTER=1s", "APP_EXIT_CODE=3"}} {
		if err := s.Lab.PushApp(tag, env...); err != nil {
			return err
		}
	}
	return errors.Join(s.Lab.PushProgram(ctx, "portal:1", "./test/demo/preview/portal"), s.Lab.PushCLIImage(ctx, jobImage))
}

// startForge starts Gitea and creates the repository.
func (s *stage) startForge(ctx context.Context) (err error) {
	dir := filepath.Join(s.Lab.Dir, "gitea")
	if s.screenshots != "" {
		if err := installPageHeader(dir); err != nil {
			return err
		}
	}
	if s.forge, err = gitea.Start(ctx, dir, "stacks"); err != nil {
		return err
	}
	s.Say("registry: %s; Gitea repository: %s", s.Lab.Registry, s.forge.Repository())
	if s.repo, err = s.Lab.NewRepo("stacks"); err != nil {
		return err
	}
	s.repo.Author = gitea.User + " <" + gitea.User + "@example.org>"
	return s.repo.MoveTo(s.forge.CloneURL())
}

func (s *stage) startRunner(ctx context.Context) (err error) {
	s.Say("starting a CI runner")
	s.runner, err = s.forge.StartRunner(ctx, s.Lab.Registry+"/"+jobImage)
	return err
}

func (s *stage) startDaemon(ctx context.Context) (err error) {
	if err := setHostname(); err != nil {
		return err
	}
	var plain string
	for _, at := range []*string{&s.api, &s.https, &plain} {
		if *at, err = lab.FreeAddress(); err != nil {
			return err
		}
	}
	return s.Start(ctx, "--api-listen", s.api, "--https-listen", s.https, "--http-listen", plain)
}

func (s *stage) cleanup() error {
	var errs []error
	if s.runner != nil {
		errs = append(errs, s.runner.Close())
	}
	if s.forge != nil {
		errs = append(errs, s.forge.Close())
	}
	return errors.Join(append(errs, s.provider.close(), s.Close())...)
}

// setHostname sets the hostname to m1 for all processes that the calling goroutine starts from now
// on.
func setHostname() error {
	runtime.LockOSThread() // the UTS namespace is per thread
	if err := unix.Unshare(unix.CLONE_NEWUTS); err != nil {
		return fmt.Errorf("set hostname: %w", err)
	}
	return unix.Sethostname([]byte("m1"))
}

// shop returns the stack's files for an image version. The lines in extra are appended to the
// service.
func shop(version, extra string) map[string]string {
	return map[string]string{"shop/compose.yaml": fmt.Sprintf(`services:
  web:
    image: registry.example.org/app:%s
    stop_grace_period: 1s
    deploy: {update_config: {monitor: 2s, failure_action: rollback}, restart_policy: {delay: 1s, max_attempts: 1}}
    x-gitswarm: {http: {host: %s, port: 8080}}
%s`, version, production, extra)}
}

// addSource initializes the cluster with the repository as its source, adds a webhook for it, and
// returns the source ID.
func (s *stage) addSource(ctx context.Context) (string, error) {
	token := filepath.Join(s.Lab.Dir, "token")
	if err := os.WriteFile(token, []byte(s.forge.BotToken), 0o600); err != nil {
		return "", err
	}
	for _, command := range [][]string{
		{"init"},
		{"registry", "set", "registry.example.org", "--mirror", s.Lab.Registry},
		{"init", "--repo", s.forge.Repository() + ".git", "--git-user", gitea.Bot, "--git-token-file", token, "--yes", "--wait"},
	} {
		if _, err := s.Command(ctx, 0, command...); err != nil {
			return "", err
		}
	}
	var sources []struct {
		ID string `json:"id"`
	}
	if err := s.runJSON(ctx, &sources, "source", "ls"); err != nil {
		return "", err
	}
	return sources[0].ID, s.addWebhook(ctx, sources[0].ID)
}

// addWebhook configures Gitea to notify the cluster of pushes and pull requests. It also loads the
// cluster's root certificate into s.roots.
func (s *stage) addWebhook(ctx context.Context, source string) error {
	var hook struct {
		Path   string `json:"signedPath"`
		Secret string `json:"secret"`
	}
	if err := s.runJSON(ctx, &hook, "source", "webhook", source); err != nil {
		return err
	}
	text, exit := s.Lab.Run(ctx, "cert", "root")
	s.roots = x509.NewCertPool()
	if !s.roots.AppendCertsFromPEM([]byte(text)) {
		return fmt.Errorf("gitswarm cert root exited %d: %s", exit, text)
	}
	return s.forge.Call(ctx, http.MethodPost, s.forge.RepoPath("/hooks"), map[string]any{
		"type": "gitea", "active": true, "events": []string{"push", "pull_request", "pull_request_sync"},
		"config": map[string]string{"url": "https://" + s.api + hook.Path, "content_type": "json", "secret": hook.Secret},
	}, nil)
}

// runJSON runs a gitswarm command and decodes its JSON output.
func (s *stage) runJSON(ctx context.Context, into any, args ...string) error {
	text, exit := s.Lab.Run(ctx, append(args, "-o", "json")...)
	if err := json.Unmarshal([]byte(text), into); err != nil {
		return fmt.Errorf("gitswarm %s exited %d: %s", strings.Join(args, " "), exit, text)
	}
	return nil
}

// get requests https://host/ and returns the response body, or "" on an error or a status other
// than 200.
func (s *stage) get(ctx context.Context, host, password string) string {
	transport := &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: s.roots},
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, s.https)
		},
	}
	defer transport.CloseIdleConnections()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+host+"/", nil)
	if err != nil {
		return ""
	}
	if password != "" {
		req.SetBasicAuth("preview", password)
	}
	resp, err := (&http.Client{Transport: transport}).Do(req)
	if err != nil {
		return ""
	}
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		return ""
	}
	return strings.TrimSpace(string(page))
}
