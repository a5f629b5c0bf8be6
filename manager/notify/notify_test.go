package notify

import (
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// fakeWebhook is an HTTP endpoint that records the requests it receives. Tests in virtual time use
// it as an in-memory transport, and the others through a loopback server.
type fakeWebhook struct {
	*httptest.Server // nil for the in-memory transport

	mu          sync.Mutex
	statusCodes []int         // for the next responses
	retryAfter  string        // header of all responses
	latency     time.Duration // of the in-memory transport's responses
	got         []call

	judge func(body string) int // optional: the status of the other responses
}

type call struct {
	at     time.Time
	path   string
	header http.Header
	body   string
}

func newFakeWebhook(t *testing.T) *fakeWebhook {
	c := &fakeWebhook{}
	c.Server = httptest.NewServer(c)
	t.Cleanup(c.Close)
	return c
}

func (c *fakeWebhook) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.got = append(c.got, call{time.Now(), r.URL.RequestURI(), r.Header, string(body)})
	w.Header().Set("Retry-After", c.retryAfter)
	if len(c.statusCodes) > 0 {
		w.Header().Set("Location", "/elsewhere")
		w.WriteHeader(c.statusCodes[0])
		c.statusCodes = c.statusCodes[1:]
	} else if c.judge != nil {
		w.WriteHeader(c.judge(string(body)))
	}
	io.WriteString(w, "seen "+r.URL.RequestURI()+" with "+r.Header.Get("Authorization"))
}

func (c *fakeWebhook) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	c.ServeHTTP(w, r)
	if err := sleep.For(r.Context(), c.latency); err != nil {
		return nil, err
	}
	return w.Result(), nil
}

func (c *fakeWebhook) calls() []call {
	c.mu.Lock()
	defer c.mu.Unlock()
	return append([]call(nil), c.got...)
}

// waitFor waits up to a minute of virtual time for count requests.
func (c *fakeWebhook) waitFor(t *testing.T, count int) []call {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
		if got := c.calls(); len(got) >= count {
			return got
		}
		if time.Now().After(deadline) {
			t.Fatalf("got %d messages, want %d", len(c.calls()), count)
		}
	}
}

func newStore(t *testing.T) *store.Store { return newStoreWithClock(t, nil) }

func newStoreWithClock(t *testing.T, clock func() time.Time) *store.Store {
	t.Helper()
	keyring, err := seal.Create(filepath.Join(t.TempDir(), "keys"))
	if err != nil {
		t.Fatal(err)
	}
	state, err := store.Open(store.Config{Dir: filepath.Join(t.TempDir(), "raft"), Node: "m", Keyring: keyring, Clock: clock})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { state.Close() })
	for !<-state.Leading() {
	}
	return state
}

func propose(t *testing.T, state *store.Store, c store.Command) {
	t.Helper()
	if _, err := state.Propose(t.Context(), c); err != nil {
		t.Fatal(err)
	}
}

// startLeader runs a Notifier's Lead loop until the returned function is called.
func startLeader(t *testing.T, state *store.Store, client http.RoundTripper) (*Notifier, func()) {
	n := New(Config{Store: state, Client: client, Log: slog.New(slog.DiscardHandler)})
	return n, lead(t, n)
}

func lead(t *testing.T, n *Notifier) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() { defer close(done); _ = n.Lead(ctx) }()
	stop = sync.OnceFunc(func() { cancel(); <-done })
	t.Cleanup(stop)
	return stop
}

// commit records that a stack's rollout of a commit ended in the given phase.
func commit(t *testing.T, state *store.Store, name swarm.StackName, commit string, phase swarm.Phase) {
	t.Helper()
	head := swarm.Rendered{Revision: swarm.NewRevision("main", commit), Content: swarm.Digest("sha256:" + commit), Author: "Ana"}
	propose(t, state, store.Command{AcceptStacks: &store.AcceptStacks{Source: "apps", Stacks: []store.AcceptStack{{Name: name, Head: head}}}})
	record, _ := state.View().Stack(name)
	rollout := swarm.Rollout{ID: record.Rollout.ID + 1, To: head, Phase: phase, Began: state.Now(), Why: "web.1 printed hunter2"}
	propose(t, state, store.Command{Decide: &store.Decide{Decision: swarm.Decision{Stack: name, Version: record.Version, Rollout: &rollout}}})
}

func TestNotificationsAreSentOnceAcrossLeaderChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		state, ops := newStore(t), &fakeWebhook{}
		propose(t, state, store.Command{PutSource: &swarm.Source{ID: "apps", URL: "/stacks.git"}})
		commit(t, state, "old", "c0", swarm.PhaseRolledBack)
		n, stop := startLeader(t, state, ops)
		err := n.SetReceiver(t.Context(), swarm.Receiver{Name: "ops", URL: "https://ops.test/T0/B0/token"}, "ana")
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range []swarm.StackName{"shop", "blog", "wiki"} {
			commit(t, state, name, "c1", swarm.PhaseRolledBack)
		}
		got := ops.waitFor(t, 1)[0]
		var m message
		if err := json.Unmarshal([]byte(got.body), &m); err != nil || len(m.News) != 3 || m.News[0].Event != swarm.NewsRolledBack || got.header.Get("Webhook-Id") != m.ID {
			t.Errorf("%v: %s", err, got.body)
		}
		if strings.Contains(got.body, "hunter2") || strings.Contains(got.body, "old") {
			t.Errorf("body contains a failure reason or an earlier event: %s", got.body)
		}

		stop()
		_, stop = startLeader(t, state, ops)
		commit(t, state, "shop", "c2", swarm.PhaseHealthy)
		if err := json.Unmarshal([]byte(ops.waitFor(t, 2)[1].body), &m); err != nil || len(m.News) != 1 || m.Title != "stack shop is healthy again: main@c2 by Ana" {
			t.Errorf("unexpected message from the new leader: %+v", m)
		}
		stop()
		if boxes := state.View().Told().Boxes; len(ops.calls()) != 2 || len(boxes["ops"].News) != 0 || boxes["ops"].Sent != 2 {
			t.Errorf("got %d messages and outboxes %+v, want 2 messages and an empty outbox", len(ops.calls()), boxes)
		}
	})
}

func TestFailedDeliveryIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		state, ops := newStore(t), &fakeWebhook{}
		propose(t, state, store.Command{PutSource: &swarm.Source{ID: "apps", URL: "/stacks.git"}})
		ops.statusCodes, ops.retryAfter = []int{http.StatusServiceUnavailable}, "2"
		n, _ := startLeader(t, state, ops)
		if err := n.SetReceiver(t.Context(), swarm.Receiver{Name: "ops", URL: "https://ops.test/token"}, "ana"); err != nil {
			t.Fatal(err)
		}
		commit(t, state, "shop", "c1", swarm.PhaseFailed)
		ops.waitFor(t, 1)
		for deadline := time.Now().Add(time.Minute); n.Receivers()[0].Problem == "" && time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		}
		if r := n.Receivers()[0]; r.Waiting != 1 || !strings.Contains(r.Problem, "503") || strings.Contains(r.Problem, "token") {
			t.Errorf("before the retry: got %d pending, problem %q", r.Waiting, r.Problem)
		}
		got := ops.waitFor(t, 2)
		if got[0].body != got[1].body {
			t.Errorf("first delivery\n%s\ndiffers from retry\n%s", got[0].body, got[1].body)
		}
	})
}
