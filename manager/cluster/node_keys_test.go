package cluster

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// newTestCluster returns a cluster with a single manager.
func newTestCluster(t *testing.T) *Controller {
	keyring, err := seal.Create(filepath.Join(t.TempDir(), "keys"))
	must(t, err)
	state, err := store.Open(store.Config{Dir: filepath.Join(t.TempDir(), "raft"), Node: "m1", Keyring: keyring})
	must(t, err)
	t.Cleanup(func() { state.Close() })
	cluster, err := Bootstrap("", swarm.ClusterSettings{}, nil, time.Now())
	must(t, err)
	s := New(state)
	must(t, s.propose(t.Context(), store.Command{PutCluster: &cluster}))
	return s
}

func clusterOf(s *Controller) swarm.Cluster {
	cluster, _ := s.store.View().Cluster()
	return cluster
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestRotateKeysWaitsForPreviousRotation(t *testing.T) {
	s := newTestCluster(t)
	reportKeys := func(generations ...uint64) {
		node := swarm.Node{ID: "w1", State: swarm.NodeReady, Description: swarm.NodeDescription{Hostname: "one"}}
		for _, generation := range generations {
			node.Description.Keys = append(node.Description.Keys, swarm.NodeKey{Edition: generation, Public: "k"})
		}
		must(t, s.propose(t.Context(), store.Command{PutNode: &node}))
	}
	reportKeys(0)
	must(t, s.RotateKeys(t.Context(), "ana"))
	for _, generations := range [][]uint64{{0}, {0, 1}} {
		reportKeys(generations...)
		if err := s.RotateKeys(t.Context(), "ana"); err == nil || !strings.Contains(err.Error(), "nodes one still use the previous keys") || clusterOf(s).KeyEdition != 1 {
			t.Errorf("node reports generations %v: got generation %d, error %v", generations, clusterOf(s).KeyEdition, err)
		}
	}
	reportKeys(1)
	must(t, s.RotateKeys(t.Context(), "ana"))
	if generation := clusterOf(s).KeyEdition; generation != 2 {
		t.Errorf("key generation = %d, want 2", generation)
	}
}

func TestKeysRotateAfterCertificateLifetime(t *testing.T) {
	s := newTestCluster(t)
	must(t, RotateOldKeys(t.Context(), s.store))
	if generation := clusterOf(s).KeyEdition; generation != 0 {
		t.Errorf("fresh keys were rotated: generation = %d, want 0", generation)
	}
	must(t, s.update(t.Context(), "", func(c *swarm.Cluster) error {
		c.Settings.CertExpiry, c.KeysSince = time.Hour, time.Now().Add(-time.Hour)
		return nil
	}))
	must(t, RotateOldKeys(t.Context(), s.store))
	must(t, RotateOldKeys(t.Context(), s.store))
	if generation := clusterOf(s).KeyEdition; generation != 1 {
		t.Errorf("key generation after the certificate lifetime = %d, want 1", generation)
	}
}

func TestEncryptedNetworkPortsMustNotOverlap(t *testing.T) {
	s := newTestCluster(t)
	for _, test := range []struct {
		port, got uint16
		wantErr   string
	}{
		{23771, 23770, "the new pair must not overlap"},
		{23769, 23770, "the new pair must not overlap"},
		{4788, 23770, "the data port and the two ports of encrypted networks must differ: 4789, 4788, 4789"},
		{40000, 40000, ""},
		{40001, 40000, "the new pair must not overlap"},
		{23770, 23770, ""},
	} {
		_, err := s.Configure(t.Context(), control.Change{ConduitPort: &test.port}, "ana")
		if failed := err != nil; failed != (test.wantErr != "") || failed && !strings.Contains(err.Error(), test.wantErr) {
			t.Errorf("port %d: got %v, want %q", test.port, err, test.wantErr)
		}
		if got := clusterOf(s).Settings.Defaulted().ConduitPort; got != test.got {
			t.Errorf("after setting port %d, got %d, want %d", test.port, got, test.got)
		}
	}
}
