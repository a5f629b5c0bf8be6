package placement

import (
	"path/filepath"
	"testing"

	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/manager/scheduler"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestGlobalServiceWaitsOnlyUntilItsVolumeIsSwitched(t *testing.T) {
	keyring, err := seal.Create(filepath.Join(t.TempDir(), "keys"))
	if err != nil {
		t.Fatal(err)
	}
	state, err := store.Open(store.Config{Dir: t.TempDir(), Node: "m", Keyring: keyring})
	if err != nil {
		t.Fatal(err)
	}
	defer state.Close()
	do := func(command store.Command) {
		t.Helper()
		if _, err := state.Propose(t.Context(), command); err != nil {
			t.Fatal(err)
		}
	}
	do(store.Command{PutNode: &swarm.Node{ID: "n1", State: swarm.NodeReady}})
	do(store.Command{PutBackupTarget: &swarm.BackupTarget{Name: "s3"}})
	do(store.Command{PutStateBackup: &swarm.StateBackup{Target: "s3", Recovering: []swarm.VolumeID{"logs/data"}}})
	for _, phase := range []swarm.RestorePhase{
		swarm.RestorePreparing, swarm.RestoreHolding, swarm.RestoreLoading, swarm.RestoreVerifying, swarm.RestoreSwitching, swarm.RestoreResuming,
	} {
		do(store.Command{PutRestore: &swarm.Restore{
			Volume: "logs/data", ID: "r", Service: "logs/agent", Node: "n1", To: "n1", Phase: phase, Staging: swarm.Staging{Began: state.Now()},
		}})
		var wanted scheduler.Wanted
		blockUntilRecovered(&wanted, state.View(), "logs/data")
		if blocked := wanted.Blocked != ""; blocked != (phase != swarm.RestoreResuming) {
			t.Errorf("%s: blocked = %t", phase.Describe(), blocked)
		}
	}
}
