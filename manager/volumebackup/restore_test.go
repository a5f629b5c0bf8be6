package volumebackup

import (
	"context"
	"io"
	"log/slog"
	"path/filepath"
	"testing"

	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// fixture is a leader with a stack shop, whose service db has the volume data on node n1. Node n2
// stores a successful backup of the volume.
type fixture struct {
	*testing.T
	*term
	stack *swarm.Stack
}

func newFixture(t *testing.T) *fixture {
	keyring, err := seal.Create(filepath.Join(t.TempDir(), "keys"))
	if err != nil {
		t.Fatal(err)
	}
	state, err := store.Open(store.Config{Dir: filepath.Join(t.TempDir(), "raft"), Node: "m", Keyring: keyring})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { state.Close() })
	for !<-state.Leading() {
	}
	s := &fixture{T: t}
	s.stack = &swarm.Stack{Services: []swarm.Service{{
		Name: "db", Backup: &swarm.BackupPolicy{Volume: "data", Command: []string{"dump"}, Restore: []string{"load"}},
		Task: swarm.TaskSpec{Mounts: []swarm.Mount{{Kind: swarm.MountVolume, Source: "data"}}},
	}}}
	s.term = &term{
		Controller: New(Config{Store: state, Nodes: fakeArchiver{}, Log: slog.New(slog.DiscardHandler)}),
		contents:   func(context.Context, swarm.Digest) (*swarm.Stack, error) { return s.stack, nil },
		users:      func(*store.View, swarm.NodeID, []swarm.VolumeID) []swarm.Task { return nil },
	}
	t.Cleanup(s.jobs.Wait)
	s.node("n1", swarm.NodeReady)
	s.node("n2", swarm.NodeReady)
	s.do(store.Command{AcceptStacks: &store.AcceptStacks{Stacks: []store.AcceptStack{{Name: "shop"}}}})
	s.do(store.Command{PutVolume: &swarm.KeptVolume{ID: "shop/data", Node: "n1"}})
	s.do(store.Command{PutBackup: &swarm.Backup{Volume: "shop/data", ID: "20261221-031500", Service: "shop/db", Node: "n2", Ended: state.Now()}})
	return s
}

func (s *fixture) do(c store.Command) {
	s.Helper()
	if _, err := s.Store.Propose(s.Context(), c); err != nil {
		s.Fatal(err)
	}
}

func (s *fixture) node(id swarm.NodeID, state swarm.NodeState) {
	s.Helper()
	s.do(store.Command{PutNode: &swarm.Node{ID: id, State: state, Description: swarm.NodeDescription{Level: level}}})
}

// held reports whether tasks are blocked from using the volume.
func (s *fixture) held() bool {
	for _, v := range s.Store.View().VolumesOf("shop") {
		if v.Held {
			return true
		}
	}
	return false
}

// A leader can fail to write to the log and still remain the leader.
func TestFailedProposalDoesNotLeaveVolumeHeld(t *testing.T) {
	for _, failing := range []int{1, 2} {
		s := newFixture(t)
		s.stack.Services[0].Backup.Command = nil
		proposed := 0
		s.propose = func(ctx context.Context, c store.Command) (uint64, error) {
			proposed++
			if proposed == failing && failing == 2 {
				return 0, store.ErrUncertain // not committed
			}
			index, err := s.Store.Propose(ctx, c)
			if proposed == failing {
				err = store.ErrUncertain
			}
			return index, err
		}
		tgt, err := s.target(t.Context(), s.Store.View(), "shop/data")
		if err != nil {
			t.Fatal(err)
		}
		_, err = s.term.begin(t.Context(), tgt, swarm.Task{Node: "n1"}, "")
		if (err != nil) != (failing == 1) {
			t.Errorf("proposal %d failed: begin returned %v", failing, err)
		}
		s.jobs.Wait()
		if _, running := Running(s.Store.View().BackupsOf("shop/data")); running || s.held() {
			t.Errorf("proposal %d failed: running = %t, held = %t; want neither", failing, running, s.held())
		}
	}
}

// fakeArchiver simulates nodes on which every file backup succeeds.
type fakeArchiver struct{ Nodes }

func (fakeArchiver) PackVolume(_ context.Context, _ swarm.NodeID, _ swarm.VolumeID, to io.Writer) (swarm.Digest, error) {
	_, err := io.WriteString(to, "rows")
	return "sha256:rows", err
}

func (fakeArchiver) KeepBackup(_ context.Context, _ swarm.Backup, from io.ReadCloser) (int64, swarm.Digest, error) {
	defer from.Close()
	size, err := io.Copy(io.Discard, from)
	return size, "sha256:kept", err
}

func TestBackupIDsAreUniqueWithinSecond(t *testing.T) {
	s := newFixture(t)
	now := s.Store.Now()
	first := nextFreeID(s.Store.View(), "shop/data", now)
	s.do(store.Command{PutBackup: &swarm.Backup{Volume: "shop/data", ID: first, Service: "shop/db", Node: "n2", Ended: now}})
	if second := nextFreeID(s.Store.View(), "shop/data", now); second <= first {
		t.Errorf("second ID %s does not sort after first ID %s", second, first)
	}
}
