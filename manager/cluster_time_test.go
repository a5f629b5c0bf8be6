package manager

import (
	"log/slog"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestARolloutHasItsTimeAnewWhenTheClockIsPutForward(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		keyring, err := seal.Create(filepath.Join(t.TempDir(), "keys"))
		must(t, err)
		var skew atomic.Int64
		state, err := store.Open(store.Config{
			Dir: filepath.Join(t.TempDir(), "raft"), Node: "m1", Keyring: keyring,
			Clock: func() time.Time { return time.Now().Add(time.Duration(skew.Load())) },
		})
		must(t, err)
		defer state.Close()
		cluster, err := newClusterState(Config{Node: "m1", Store: state, Log: slog.New(slog.DiscardHandler)})
		must(t, err)
		m := &leader{clusterState: cluster}
		head := swarm.Rendered{Revision: "main@sha1:1", Content: "sha256:1"}
		must(t, m.propose(t.Context(), store.Command{AcceptStacks: &store.AcceptStacks{Stacks: []store.AcceptStack{{Name: "shop", Head: head}}}}))
		record, _ := state.View().Stack("shop")
		must(t, m.propose(t.Context(), store.Command{Decide: &store.Decide{Decision: swarm.Decision{
			Stack: "shop", Version: record.Version, Rollout: &swarm.Rollout{ID: 1, Phase: swarm.PhaseProgressing, Began: state.Now()},
		}}}))

		skew.Store(int64(3 * time.Hour))
		must(t, m.keepTime(t.Context()))
		record, _ = state.View().Stack("shop")
		if since := state.Now().Sub(record.Rollout.Opened); state.Behind() > clockApart || since > time.Minute {
			t.Errorf("the cluster's time is %s behind; the rollout's windows count from %s ago", state.Behind(), since)
		}
	})
}
