package feedback

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/internal/testutil/ramdisk"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/blobs"
	"github.com/gitswarm/gitswarm/manager/forge/forgetest"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const previewTTL = 10 * time.Minute

var errInjected = errors.New("injected failure")

// harness connects a real store and blob store to an in-process forge, in a synctest bubble. It
// implements Commits, Secrets, Previews and the Planner. The store has one source, "infra".
type harness struct {
	Config
	t          *testing.T
	forge      *forgetest.Forge
	blobs      *blobs.Blobs
	closeStore func() error
	reviewer   *Reviewer
	pushes     int
	unrecorded bool // commits get no record, as before an upgrade

	mu          sync.Mutex // guards the fields below
	commits     map[swarm.Revision]*gitsync.Commit
	secrets     map[string]swarm.Digest
	calls       []string                               // calls of the fakes, forge requests and log lines
	hooks       map[string]func(context.Context) error // keyed by call prefix
	plan        control.PlanResult
	revocations int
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
			t: t, forge: &forgetest.Forge{T: t, Kind: "gitea"}, closeStore: sync.OnceValue(state.Close),
			commits: map[swarm.Revision]*gitsync.Commit{}, secrets: map[string]swarm.Digest{}, hooks: map[string]func(context.Context) error{},
		}
		t.Cleanup(func() { _ = h.closeStore() })
		h.blobs, err = blobs.Open(filepath.Join(dir, "blobs"), keyring)
		must(t, err)
		t.Cleanup(func() { _ = h.blobs.Close() })
		for !<-state.Leading() {
		}
		h.Config = Config{Store: state, Blobs: h.blobs, Commits: h, Secrets: h, Client: h, Log: slog.New(slog.NewTextHandler(h, nil))}
		credential, err := codec.Encode(swarm.Credential{Password: forgetest.Token})
		must(t, err)
		h.propose(store.Command{PutCluster: &swarm.Cluster{SecretName: []byte("cluster secret")}})
		h.propose(store.Command{PutSource: &swarm.Source{ID: "infra", URL: "https://forge.invalid/team/stacks.git", Credential: h.put(string(credential))}})
		time.Sleep(sleep.Aligned(time.Second)) // controllers poll on full seconds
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

func contains(t *testing.T, what, got string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(got, part) {
			t.Errorf("%s = %q, want it to contain %q", what, got, part)
		}
	}
}

// advance moves the fake clock and waits for the work that became due.
func advance(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (h *harness) propose(c store.Command) {
	h.t.Helper()
	_, err := h.Store.Propose(h.t.Context(), c)
	must(h.t, err)
}

func (h *harness) put(secret string) swarm.Digest {
	h.t.Helper()
	digest, err := h.blobs.PutSecret(h.t.Context(), []byte(secret))
	must(h.t, err)
	return digest
}

func (h *harness) source() swarm.Source {
	source, _ := h.Store.View().Source("infra")
	return source
}

func (h *harness) editSource(edit func(*swarm.Source)) {
	h.t.Helper()
	source := h.source()
	edit(&source)
	h.propose(store.Command{PutSource: &source})
}

// push makes a commit the source's head. It has config as its gitswarm.yaml, if not empty. The
// named stacks each get a changed file and are accepted from it.
func (h *harness) push(config string, stacks ...swarm.StackName) swarm.Revision {
	h.t.Helper()
	h.pushes++
	dir, revision := h.t.TempDir(), swarm.NewRevision("main", strings.Repeat(fmt.Sprint(h.pushes), 40))
	if config != "" {
		must(h.t, os.WriteFile(filepath.Join(dir, "gitswarm.yaml"), []byte(config), 0o600))
	}
	accept := &store.AcceptStacks{Source: "infra", Status: swarm.SourceStatus{Head: revision}}
	for _, name := range stacks {
		must(h.t, os.WriteFile(filepath.Join(dir, string(name)+".yaml"), []byte(revision), 0o600))
		accept.Stacks = append(accept.Stacks, store.AcceptStack{Name: name, Head: swarm.Rendered{Revision: revision, Content: swarm.Digest(revision)}})
	}
	commit, err := gitsync.FromDir(dir)
	must(h.t, err)
	h.locked(func() { h.commits[revision] = commit })
	if command := (store.Command{AcceptStacks: accept}); h.unrecorded {
		h.propose(command)
	} else {
		h.propose(h.Store.Recorded(command))
	}
	return revision
}

// finishRollout ends the rollout of a stack's accepted content in the given phase.
func (h *harness) finishRollout(name swarm.StackName, phase swarm.Phase) {
	h.t.Helper()
	record, _ := h.Store.View().Stack(name)
	rollout := &swarm.Rollout{ID: record.Rollout.ID + 1, To: record.Accepted, Phase: phase, Why: "container output"}
	decision := swarm.Decision{Stack: name, Version: record.Version, Rollout: rollout}
	if record.Preview != nil && phase == swarm.PhaseHealthy {
		decision.Healthy = &record.Accepted
	}
	h.propose(store.Command{Decide: &store.Decide{Decision: decision}})
}

// lead runs a Lead method until stop is called or the test ends.
func (h *harness) lead(lead func(context.Context, func(context.Context, swarm.Digest) (*swarm.Stack, error)) error) (stop func()) {
	ctx, cancel := context.WithCancel(h.t.Context())
	done := make(chan error)
	go func() { done <- lead(ctx, h.contents) }()
	stop = sync.OnceFunc(func() {
		cancel()
		must(h.t, <-done)
	})
	h.t.Cleanup(stop)
	synctest.Wait()
	return stop
}

// contents returns a stack without services, except for previews, which have one route. The content
// "replicated" has one replica.
func (h *harness) contents(ctx context.Context, digest swarm.Digest) (*swarm.Stack, error) {
	stack := new(swarm.Stack)
	if digest == "replicated" {
		stack.Services = []swarm.Service{{Name: "web", Mode: swarm.Replicated, Replicas: 1}}
		stack.Services[0].Restart.Condition = swarm.RestartNone
	} else if name, _, ok := strings.Cut(string(digest), " at "); ok {
		rule := swarm.RouteRule{Match: swarm.MatchHost, Values: []string{name + ".example.org"}}
		stack.Services = []swarm.Service{{Name: "web", Routes: []swarm.Route{{Rule: rule}}}}
	}
	return stack, ctx.Err()
}

func (h *harness) locked(fn func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	fn()
}

// hook runs fn in every call that starts with prefix, or equals it up to a final newline. The call fails if fn returns an error.
func (h *harness) hook(prefix string, fn func(context.Context) error) {
	h.locked(func() { h.hooks[prefix] = fn })
}

// fail makes every call that starts with prefix return err.
func (h *harness) fail(prefix string, err error) {
	h.hook(prefix, func(context.Context) error { return err })
}

func hang(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

// called records a call and runs its hook.
func (h *harness) called(ctx context.Context, words ...any) error {
	call, hook := strings.TrimSpace(fmt.Sprintln(words...)), func(context.Context) error { return nil }
	h.locked(func() {
		h.calls = append(h.calls, call)
		for prefix, fn := range h.hooks {
			if strings.HasPrefix(call+"\n", prefix) {
				hook = fn
			}
		}
	})
	return hook(ctx)
}

// take removes and returns the recorded calls that start with prefix.
func (h *harness) take(prefix string) (taken []string) {
	h.locked(func() {
		var rest []string
		for _, call := range h.calls {
			if strings.HasPrefix(call, prefix) {
				taken = append(taken, call)
			} else {
				rest = append(rest, call)
			}
		}
		h.calls = rest
	})
	return taken
}

// wantCalls checks the calls that start with prefix and have not been checked yet.
func (h *harness) wantCalls(prefix string, want ...string) {
	h.t.Helper()
	equal(h.t, prefix+" calls", h.take(prefix), want)
}

// wantLog checks that one line was logged for each of want since the last check.
func (h *harness) wantLog(want ...string) {
	h.t.Helper()
	lines := h.take("Log")
	if len(lines) != len(want) {
		h.t.Fatalf("got log %q, want lines with %q", lines, want)
	}
	for i := range want {
		contains(h.t, "log line", lines[i], want[i])
	}
}

func (h *harness) Write(line []byte) (int, error) {
	return len(line), h.called(context.Background(), "Log", string(line))
}

// RoundTrip passes a request to the forge without using the network.
func (h *harness) RoundTrip(req *http.Request) (resp *http.Response, err error) {
	if err := errors.Join(h.called(req.Context(), "HTTP", req.Method, strings.TrimPrefix(req.URL.Path, "/api/v1/repos/team/stacks")), req.Context().Err()); err != nil {
		return nil, err
	}
	defer func() {
		if p := recover(); p == http.ErrAbortHandler { //nolint:errorlint // a panic value
			err = io.ErrUnexpectedEOF
		} else if p != nil {
			panic(p)
		}
	}()
	recorder, inbound := httptest.NewRecorder(), req.Clone(req.Context())
	if inbound.Body == nil {
		inbound.Body = http.NoBody
	}
	h.forge.ServeHTTP(recorder, inbound)
	resp = recorder.Result()
	resp.Request = req
	return resp, nil
}

func (h *harness) Commit(_ swarm.Source, revision swarm.Revision) (commit *gitsync.Commit, err error) {
	if err := h.called(context.Background(), "Commit"); err != nil {
		return nil, err
	}
	if h.locked(func() { commit = h.commits[revision] }); commit == nil {
		return nil, fs.ErrNotExist
	}
	return commit, nil
}

func (h *harness) External(_ context.Context, kind swarm.FileKind, name string) (digest swarm.Digest, err error) {
	if h.locked(func() { digest = h.secrets[name] }); digest == "" || kind != swarm.FileSecret {
		return "", fs.ErrNotExist
	}
	return digest, nil
}

func (h *harness) Plan(ctx context.Context, req control.PlanRequest) (result control.PlanResult, err error) {
	if err := h.called(ctx, "Plan", req.Source, req.Ref, "into="+req.Against, fmt.Sprint("fork=", req.Foreign)); err != nil {
		return result, err
	}
	h.locked(func() { result = h.plan })
	return result, nil
}

func (h *harness) ApplyPreview(ctx context.Context, order control.PreviewOrder, _ string) (control.PreviewLogin, error) {
	if err := h.called(ctx, "Preview apply", order.Source, order.Name, order.Ref); err != nil {
		return control.PreviewLogin{}, err
	}
	h.acceptPreview("shop", swarm.Preview{Name: order.Name, Source: order.Source, Ref: order.Ref, Login: "password", Until: time.Now().Add(previewTTL)})
	return control.PreviewLogin{}, nil
}

func (h *harness) acceptPreview(stack string, preview swarm.Preview) {
	name := preview.Name + "-" + stack
	head := swarm.Rendered{Revision: swarm.NewRevision("feature", preview.Ref), Content: swarm.Digest(name + " at " + preview.Ref)}
	accept := &store.AcceptStacks{Stacks: []store.AcceptStack{{Name: swarm.StackName(name), Head: head, Preview: &preview}}}
	if _, err := h.Store.Propose(h.t.Context(), h.Store.Recorded(store.Command{AcceptStacks: accept})); err != nil {
		h.t.Error(err)
	}
}

func (h *harness) ShareLink(ctx context.Context, _ swarm.SourceID, name string) (link string, _ time.Time, _ error) {
	h.locked(func() { link = fmt.Sprintf("http://%s-shop.example.org/login?token=%d", name, h.revocations) })
	return link, time.Time{}, h.called(ctx, "Link share", name)
}

func (h *harness) RevokeLinks(ctx context.Context, _ swarm.SourceID, name, _ string) error {
	h.locked(func() { h.revocations++ })
	return h.called(ctx, "Link revoke", name)
}

func (h *harness) EndPreview(ctx context.Context, source swarm.SourceID, name, _ string) ([]swarm.StackName, error) {
	if err := h.called(ctx, "Preview end", source, name); err != nil {
		return nil, err
	}
	_, err := h.Store.Propose(ctx, store.Command{AcceptStacks: &store.AcceptStacks{Stacks: []store.AcceptStack{{Name: swarm.StackName(name + "-shop"), Removed: true}}}})
	return nil, err
}
