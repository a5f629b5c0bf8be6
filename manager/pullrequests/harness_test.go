package pullrequests

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/internal/testutil/ramdisk"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/blobs"
	"github.com/gitswarm/gitswarm/manager/previews"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	defaultRules = "previews: {host: \"{name}.{host}\", max: 2, ttl: 2d, idle: 10m, overrides: [preview.yaml]}\n"
	webV1        = "services: {web: {image: \"web:1\"}}\n"
	webV2        = "services: {web: {image: \"web:2\"}}\n"
)

var errInjected = errors.New("injected failure")

type files = map[string]string

// harness runs a Runner on a real store and blob store, in a synctest bubble. It implements Git,
// Stacks, Secrets and Requests. Source "infra" has the stacks blog and shop, and the ref "feature"
// changes shop.
type harness struct {
	*Runner
	t          *testing.T
	closeStore func() error
	commits    map[string]*gitsync.Commit // keyed by ref and by revision

	fail     map[string]error                  // keyed by method name
	changed  []string                          // result of ChangedSince
	onRender func(*store.AcceptStack)          // may be nil
	quiet    map[swarm.StackName]time.Duration // results of Quiet
	rendered map[swarm.StackName]renderedStack // latest call of Render

	mu    sync.Mutex
	calls []string // calls of the fakes, and log lines
}

type renderedStack struct {
	Rendering
	previews.Result
}

func run(t *testing.T, test func(*testing.T, *harness)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		keyring, err := seal.Create(filepath.Join(dir, "keys"))
		must(t, err)
		state, err := store.Open(store.Config{Dir: filepath.Join(dir, "raft"), Node: "m", Keyring: keyring})
		must(t, err)
		h := &harness{
			t: t, closeStore: sync.OnceValue(state.Close), commits: map[string]*gitsync.Commit{}, changed: []string{"shop/compose.yaml"},
			fail: map[string]error{}, quiet: map[swarm.StackName]time.Duration{}, rendered: map[swarm.StackName]renderedStack{},
		}
		t.Cleanup(func() { _ = h.closeStore() })
		kept, err := blobs.Open(filepath.Join(dir, "blobs"), keyring)
		must(t, err)
		t.Cleanup(func() { _ = kept.Close() })
		for !<-state.Leading() {
		}
		h.Runner = New(Config{Store: state, Blobs: kept, Git: h, Secrets: h, Stacks: h, Requests: h, Log: slog.New(slog.NewTextHandler(h, nil))})
		h.addSource("infra", h.commit("main", nil))
		h.commit("feature", files{"shop/compose.yaml": webV2})
		test(t, h)
	})
}

func TestMain(m *testing.M) {
	ramdisk.UseForTempFiles() // syncing to disk would dominate the run time
	m.Run()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func equal[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s = %+v, want %+v", what, got, want)
	}
}

// describe returns err's text, preceded by the status and code of its API failure if it has one.
func describe(err error) string {
	if failed, ok := errors.AsType[*failure.Failure](err); ok {
		return fmt.Sprintf("%d [%s] %v", failed.Status, failed.Code, err)
	}
	return fmt.Sprint(err)
}

func wantError(t *testing.T, err error, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if err == nil || !strings.Contains(describe(err), part) {
			t.Errorf("got error %q, want one that contains %q", describe(err), part)
		}
	}
}

// commit points ref at a commit with the default files and the given changes. Empty text deletes a
// file.
func (h *harness) commit(ref string, changes files) swarm.Revision {
	h.t.Helper()
	dir, all := h.t.TempDir(), files{"gitswarm.yaml": defaultRules, "shop/compose.yaml": webV1, "blog/compose.yaml": webV1}
	maps.Copy(all, changes)
	for name, text := range all {
		if text != "" {
			must(h.t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
			must(h.t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
		}
	}
	commit, err := gitsync.FromDir(dir)
	must(h.t, err)
	commit.Revision = swarm.NewRevision(ref, fmt.Sprintf("%07d", len(h.commits)))
	h.commits[ref], h.commits[string(commit.Revision)] = commit, commit
	return commit.Revision
}

func (h *harness) propose(c store.Command) {
	h.t.Helper()
	_, err := h.Store.Propose(h.t.Context(), c)
	must(h.t, err)
}

func (h *harness) addSource(id swarm.SourceID, head swarm.Revision) {
	h.t.Helper()
	h.propose(store.Command{PutSource: &swarm.Source{ID: id, Branch: "main", Approved: true}})
	h.setHead(id, head)
}

func (h *harness) setHead(id swarm.SourceID, head swarm.Revision) {
	h.t.Helper()
	h.propose(store.Command{SawSource: &store.SawSource{Source: id, Status: swarm.SourceStatus{Head: head}}})
}

// start applies the ref "feature" of source "infra" as a preview.
func (h *harness) start(name string, ttl time.Duration, stacks ...swarm.StackName) control.PreviewLogin {
	h.t.Helper()
	login, err := h.ApplyPreview(h.t.Context(), control.PreviewOrder{Name: name, Ref: "feature", Source: "infra", TTL: ttl, Stacks: stacks}, "ana")
	must(h.t, err)
	return login
}

func (h *harness) stack(name swarm.StackName) swarm.StackRecord {
	h.t.Helper()
	record, found := h.Store.View().Stack(name)
	if !found {
		h.t.Fatalf("stack %s not found", name)
	}
	return record
}

// decide applies a reconciler decision to a stack, and gives the stack a route if hosts are given.
func (h *harness) decide(name swarm.StackName, decision swarm.Decision, hosts ...string) {
	h.t.Helper()
	decision.Stack, decision.Version = name, h.stack(name).Version
	endpoint := swarm.Endpoint{Service: swarm.NewServiceID(name, "web")}
	if len(hosts) > 0 {
		endpoint.Routes = []swarm.Route{{Name: "web", Rule: swarm.RouteRule{Match: swarm.MatchHost, Values: hosts}}}
	}
	h.propose(store.Command{Decide: &store.Decide{Decision: decision, Endpoints: []swarm.Endpoint{endpoint}}})
}

// finishRollout ends the rollout of a stack's accepted content in the given phase.
func (h *harness) finishRollout(name swarm.StackName, phase swarm.Phase, hosts ...string) {
	h.t.Helper()
	decision := swarm.Decision{Rollout: &swarm.Rollout{ID: 1, To: h.stack(name).Accepted, Phase: phase}}
	if len(hosts) > 0 && len(h.Store.View().Tasks(name)) == 0 {
		decision.Create = []swarm.Task{{ID: swarm.TaskID(name), Service: swarm.NewServiceID(name, "web")}}
	}
	h.decide(name, decision, hosts...)
}

// lead runs Lead until the test ends.
func (h *harness) lead() {
	done := make(chan error)
	go func() { done <- h.Lead(h.t.Context()) }()
	h.t.Cleanup(func() { must(h.t, <-done) })
	synctest.Wait()
}

// advance moves the fake clock and waits for the work that became due.
func advance(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// called records a call and returns the error injected for the method.
func (h *harness) called(method string, args ...any) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.calls = append(h.calls, strings.TrimSpace(method+" "+fmt.Sprintln(args...)))
	return h.fail[method]
}

// callsOf returns the arguments of each call of method so far.
func (h *harness) callsOf(method string) (all []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, call := range h.calls {
		if args, ok := strings.CutPrefix(call, method+" "); ok {
			all = append(all, args)
		}
	}
	return all
}

func (h *harness) wantLogged(text string, times int) {
	h.t.Helper()
	if log := strings.Join(h.callsOf("Log"), "\n"); strings.Count(log, text) != times {
		h.t.Errorf("want %q %d times in the log:\n%s", text, times, log)
	}
}

func (h *harness) Write(line []byte) (int, error) { return len(line), h.called("Log", string(line)) }

func (h *harness) Commit(_ swarm.Source, revision swarm.Revision) (*gitsync.Commit, error) {
	if commit := h.commits[string(revision)]; commit != nil {
		return commit, nil
	}
	return nil, fs.ErrNotExist
}

func (h *harness) Fetch(_ context.Context, source swarm.Source, credential swarm.Credential) (*gitsync.Commit, error) {
	return h.commits[source.Branch], h.called("Fetch", source.ID, source.Branch, credential.Password)
}

func (h *harness) ChangedSince(_ context.Context, source swarm.Source, credential swarm.Credential, _ *gitsync.Commit) ([]string, error) {
	return h.changed, h.called("ChangedSince", source.ID, source.Branch, credential.Password)
}

func (h *harness) OpenWith(_ context.Context, environment, name string, data []byte) ([]byte, error) {
	return fmt.Appendf(nil, "%s of %s opened for %s", data, name, environment), h.called("OpenWith")
}

func (h *harness) SearchOf(swarm.Source) gitsync.Search { return gitsync.Search{} }

// Render renders every stack as a single routed service named web.
func (h *harness) Render(_ context.Context, req Rendering) (store.AcceptStack, error) {
	route := swarm.Route{Name: "web", Rule: swarm.RouteRule{Match: swarm.MatchHost, Values: []string{"example.org"}}}
	stack := swarm.Stack{Name: req.Found.Name, Services: []swarm.Service{{Name: "web", Routes: []swarm.Route{route}}}}
	if req.Inspect != nil {
		req.Inspect(compose.Loaded{Stack: stack})
		return store.AcceptStack{}, nil
	}
	accept := store.AcceptStack{
		Name: req.Found.Name, Path: req.Found.Dir, Warnings: []swarm.Finding{{Text: "no memory limit"}},
		Head: swarm.Rendered{Revision: req.From.Revision, Content: swarm.Digest("content of " + req.From.Revision)},
	}
	if h.onRender != nil {
		h.onRender(&accept)
	}
	if accept.Problem == nil {
		h.rendered[req.Found.Name] = renderedStack{req, req.Make(compose.Loaded{Stack: stack})}
	}
	return accept, h.called("Render")
}

func (h *harness) Retry(_ context.Context, stack swarm.StackName, by string) error {
	return h.called("Retry", stack, by)
}

func (h *harness) Quiet(_ context.Context, stacks []swarm.StackName) (all []time.Duration, _ error) {
	for _, stack := range stacks {
		all = append(all, h.quiet[stack])
	}
	return all, h.called("Quiet", stacks)
}
