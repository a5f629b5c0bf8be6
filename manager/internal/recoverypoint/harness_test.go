package recoverypoint

import (
	"context"
	"path/filepath"
	"testing"

	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// harness has a store with one source, and the contents of its stacks.
type harness struct {
	t        *testing.T
	Store    *store.Store
	contents map[swarm.Digest]*swarm.Stack
}

func newHarness(t *testing.T) *harness {
	t.Parallel()
	dir := t.TempDir()
	keyring, err := seal.Create(filepath.Join(dir, "keys"))
	if err != nil {
		t.Fatal(err)
	}
	state, err := store.Open(store.Config{Dir: filepath.Join(dir, "raft"), Node: "m", Keyring: keyring})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { state.Close() })
	for !<-state.Leading() {
	}
	h := &harness{t: t, Store: state, contents: make(map[swarm.Digest]*swarm.Stack)}
	h.propose(store.Command{PutCluster: &swarm.Cluster{}})
	h.propose(store.Command{PutSource: &swarm.Source{ID: "infra", URL: "https://git.example.org/stacks.git", Branch: "main"}})
	return h
}

func (h *harness) Contents(_ context.Context, digest swarm.Digest) (*swarm.Stack, error) {
	return h.contents[digest], nil
}

func (h *harness) propose(command store.Command) {
	h.t.Helper()
	if _, err := h.Store.Propose(h.t.Context(), command); err != nil {
		h.t.Fatal(err)
	}
}

func (h *harness) accept(stack store.AcceptStack) {
	h.propose(store.Command{AcceptStacks: &store.AcceptStacks{Source: "infra", Stacks: []store.AcceptStack{stack}}})
}
