package manager

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/cgi"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/feedback"
	"github.com/gitswarm/gitswarm/manager/forge/forgetest"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// serveOnForge serves the site's repository from a fake forge and returns its URL.
func (s *site) serveOnForge(kind string) (forge *forgetest.Forge, address string) {
	s.Helper()
	git, err := exec.Command("git", "--exec-path").Output()
	must(s.T, err)
	repository := &cgi.Handler{
		Path: filepath.Join(strings.TrimSpace(string(git)), "git-http-backend"),
		Env:  []string{"GIT_PROJECT_ROOT=" + filepath.Dir(s.repo), "GIT_HTTP_EXPORT_ALL=1"},
	}
	forge = &forgetest.Forge{T: s.T, Kind: kind, Else: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.URL.Path = strings.Replace(r.URL.Path, "/team/stacks", "/repo", 1)
		repository.ServeHTTP(w, r)
	})}
	server := httptest.NewServer(forge)
	s.Cleanup(server.Close)
	return forge, server.URL + "/team/stacks"
}

// head returns the ID of the latest commit.
func (s *site) head() string {
	s.Helper()
	out, err := exec.Command("git", "-C", s.repo, "rev-parse", "HEAD").Output()
	must(s.T, err)
	return strings.TrimSpace(string(out))
}

// waitForStatus waits until the last commit status of the head commit has the given state, and
// the given text after the ID of its change.
func (s *site) waitForStatus(forge *forgetest.Forge, state, text string) {
	s.Helper()
	for end := time.Now().Add(waitTimeout); ; time.Sleep(20 * time.Millisecond) {
		statuses := forge.Statuses(s.head())
		change, _ := s.config.Store.View().CommitResult(s.source, s.head())
		want := forgetest.Said{Context: "gitswarm", State: state, Text: change.ID.String() + ": " + text}
		if len(statuses) > 0 && statuses[len(statuses)-1] == want {
			return
		}
		if time.Now().After(end) {
			s.Fatalf("statuses = %q, want the last to be %s, %s", statuses, state, text)
		}
	}
}

type noSecrets struct{}

func (noSecrets) External(context.Context, swarm.FileKind, string) (swarm.Digest, error) {
	return "", errors.New("it is not set")
}

// Each commit status is reported only once.
func TestCommitStatusIsReportedToForge(t *testing.T) {
	s := newSite(t)
	forge, address := s.serveOnForge("gitea")
	s.config.Feedback = feedback.New(feedback.Config{Store: s.config.Store, Blobs: s.config.Blobs, Commits: s.config.Syncer, Secrets: noSecrets{}, Client: s.client, Log: s.manager.log})
	s.lead()
	s.image("1")

	s.source = "to be added"
	s.push(map[string]string{"gitswarm.yaml": "commit_status: {forge: gitea}\n", "shop/compose.yaml": web("1", "")})
	var err error
	s.source, err = s.manager.AddSource(t.Context(), control.NewSource{
		URL: address, Branch: "main", Approved: true, Credential: swarm.Credential{Username: "ana", Password: forgetest.Token},
	}, "ana")
	must(t, err)
	s.waitForStatus(forge, "success", "stack shop is healthy")

	s.push(map[string]string{"README.md": "read me"})
	s.synced()
	s.waitForStatus(forge, "success", "no stacks changed")
	s.push(map[string]string{"shop/compose.yaml": web("1", "    privileged: true\n")})
	s.synced()
	s.waitForStatus(forge, "failure", "shop was refused; run `gitswarm status` for details")
	refused := s.head()
	must(t, s.manager.SetSource(t.Context(), s.source, control.SourceChange{Credential: control.CredentialChange{Password: "another"}}, "ana"))
	s.push(map[string]string{"README.md": "read me again"})
	s.synced()
	s.until("the source reports the missing token scope", func(v *store.View) bool {
		source, _ := v.Source(s.source)
		return strings.Contains(source.Unreported, "the token needs the scope write:repository")
	})
	if statuses := forge.Statuses(refused); len(slices.Compact(slices.Clone(statuses))) != len(statuses) || len(statuses) > 2 {
		t.Errorf("statuses = %q, want at most 2 and no duplicates", statuses)
	}
}

// crashingTransport kills the leader right after the forge accepts a POST, before the leader can
// record it.
type crashingTransport struct {
	next  http.RoundTripper
	armed atomic.Bool
	kill  func()
	dead  chan struct{}
}

func (l *crashingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	armed := l.armed.Load() // the test sees a POST at the forge before its response arrives here
	resp, err := l.next.RoundTrip(r)
	if err != nil || r.Method != http.MethodPost || resp.StatusCode >= 300 || !armed {
		return resp, err
	}
	body, err := io.ReadAll(resp.Body)
	resp.Body.Close()
	resp.Body = io.NopCloser(bytes.NewReader(body)) // buffered, so that the response survives the kill
	l.kill()
	l.dead <- struct{}{}
	return resp, err
}

// The leader is killed each time it posts a status or comment, before it can record that in the
// Raft log. The pull request is opened after the last status, so each kind has its own failover.
func TestFailoverSendsNoDuplicateStatusOrComment(t *testing.T) {
	s := newSite(t)
	transport := &crashingTransport{next: s.client, kill: func() { s.kill() }, dead: make(chan struct{}, 10)}
	s.client = transport
	forge := s.withForge("github", "commit_status: {forge: github}\npull_requests: {comment: true, forge: github}\n")
	s.waitForStatus(forge, "success", "stack shop is healthy")
	awaitCrash := func(after string) {
		t.Helper()
		select {
		case <-transport.dead:
			s.stop()
		case <-time.After(waitTimeout):
			t.Fatalf("the leader never posted %s", after)
		}
	}

	transport.armed.Store(true)
	s.push(map[string]string{"shop/compose.yaml": web("2", withData)})
	s.manager.Announce(s.source)
	head := s.head()
	var statuses []forgetest.Said
	for len(statuses) == 0 || statuses[len(statuses)-1].State != "success" { // a pending status may come first
		awaitCrash("a status")
		if statuses = forge.Statuses(head); len(slices.Compact(slices.Clone(statuses))) != len(statuses) {
			t.Fatalf("statuses = %q, want no duplicates", statuses)
		}
		s.lead()
	}

	s.openPull(forge, forgetest.Pull{Number: 7}, map[string]string{"shop/compose.yaml": web("1", withData)})
	awaitCrash("a comment")
	if source, _ := s.config.Store.View().Source(s.source); len(forge.Comments(7)) != 1 || len(source.Reviews) > 0 && source.Reviews[0].Comment != 0 {
		t.Fatalf("comments %+v, reviews %+v; want one comment that is not recorded", forge.Comments(7), source.Reviews)
	}
	transport.armed.Store(false)
	s.lead()
	s.until("the comment is recorded", func(v *store.View) bool {
		source, _ := v.Source(s.source)
		return len(source.Reviews) == 1 && source.Reviews[0].Comment != 0
	})

	s.push(map[string]string{"README.md": "read me"}) // its status comes after any duplicate
	s.synced()
	s.waitForStatus(forge, "success", "no stacks changed")
	if now := forge.Statuses(head); !slices.Equal(now, statuses) || len(forge.Comments(7)) != 1 {
		t.Errorf("statuses %q, comments %+v; want %q and one comment", now, forge.Comments(7), statuses)
	}
}
