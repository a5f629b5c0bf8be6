package sources

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestRequestsDoNotHangOnFormerLeader(t *testing.T) {
	keyring, err := seal.Create(filepath.Join(t.TempDir(), "keys"))
	if err != nil {
		t.Fatal(err)
	}
	state, err := store.Open(store.Config{Dir: filepath.Join(t.TempDir(), "raft"), Node: "m", Keyring: keyring})
	if err != nil {
		t.Fatal(err)
	}
	for !<-state.Leading() {
	}
	_, err = state.Propose(t.Context(), store.Command{PutSource: &swarm.Source{ID: "main"}})
	if err := errors.Join(err, state.Close()); err != nil {
		t.Fatal(err)
	}

	sources, watches := New(Config{Store: state})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := sources.SyncSource(ctx, "main"); !errors.Is(err, store.ErrNotLeader) {
		t.Errorf("SyncSource = %v, want ErrNotLeader", err)
	}
	for range cap(watches.Retries()) + 1 {
		if err := watches.Retry(ctx, "main"); err != nil {
			t.Errorf("Retry = %v", err)
		}
	}
}
