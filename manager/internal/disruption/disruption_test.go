package disruption

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// contents has three members of a group, and two replicas that are in none.
func contents(context.Context, swarm.Digest) (*swarm.Stack, error) {
	return &swarm.Stack{Services: []swarm.Service{{Name: "db", Replicas: 3, Quorum: "db"}, {Name: "web", Replicas: 2}}}, nil
}

func check(t *testing.T, err error) {
	if t.Helper(); err != nil {
		t.Fatal(err)
	}
}

func newStore(t *testing.T) *store.Store {
	keyring, err := seal.Create(filepath.Join(t.TempDir(), "keyring"))
	check(t, err)
	s, err := store.Open(store.Config{Dir: t.TempDir(), Node: "n", Keyring: keyring})
	check(t, err)
	t.Cleanup(func() { s.Close() })
	_, err = s.Propose(t.Context(), store.Command{PutNode: &swarm.Node{ID: "n", State: swarm.NodeReady}})
	check(t, err)
	head := swarm.Rendered{Revision: "main@sha1:1", Content: "content"}
	_, err = s.Propose(t.Context(), store.Command{AcceptStacks: &store.AcceptStacks{Stacks: []store.AcceptStack{{Name: "shop", Head: head}}}})
	check(t, err)
	record, _ := s.View().Stack("shop")
	decision := swarm.Decision{Stack: "shop", Version: record.Version}
	stack, _ := contents(t.Context(), "")
	for _, service := range stack.Services {
		for slot := 1; slot <= service.Replicas; slot++ {
			decision.Create = append(decision.Create, swarm.Task{
				ID: swarm.TaskID(fmt.Sprint(service.Name, slot)), Service: swarm.NewServiceID("shop", service.Name), Slot: slot,
				Node: "n", Desired: swarm.DesiredRun, Status: swarm.TaskStatus{State: swarm.TaskHealthy},
			})
		}
	}
	check(t, propose(t, s, store.Decide{Decision: decision}))
	return s
}

func propose(t *testing.T, s *store.Store, decide store.Decide) error {
	_, err := s.Propose(t.Context(), store.Command{Decide: &decide})
	return err
}

func tasks(view *store.View, ids ...swarm.TaskID) (found []swarm.Task) {
	for _, id := range ids {
		task, _ := view.Task(id)
		found = append(found, task)
	}
	return found
}

func drain(t *testing.T, view *store.View, ids ...swarm.TaskID) store.Decide {
	t.Helper()
	decides, err := Drain(t.Context(), view, contents, tasks(view, ids...), "test")
	check(t, err)
	return decides[0]
}

func TestOnlyOneOfTwoConcurrentOperationsStopsAMember(t *testing.T) {
	s := newStore(t)
	view := s.View()
	stack, err := Load(t.Context(), view, contents, "shop")
	check(t, err)
	reload := store.Decide{Decision: swarm.Decision{
		Stack: "shop", Version: stack.Record.Version, Desire: []swarm.Desire{{Task: "db3", Reload: &swarm.Reloading{Reload: swarm.Reload{Number: 1}}}},
	}}
	Guard(stack, &reload)

	check(t, propose(t, s, drain(t, view, "db1")))
	for _, late := range []store.Decide{drain(t, view, "db2"), reload} {
		if err := propose(t, s, late); !errors.Is(err, store.ErrStale) {
			t.Errorf("%+v: got %v, want ErrStale", late.Decision.Desire, err)
		}
	}
	check(t, propose(t, s, drain(t, view, "web1")))
	check(t, propose(t, s, drain(t, view, "web2")))
}

func TestMemberWaitsForAnUnavailableOneUnlessTheyStopTogether(t *testing.T) {
	s := newStore(t)
	check(t, propose(t, s, drain(t, s.View(), "db1")))
	view := s.View()
	err := Check(t.Context(), view, contents, tasks(view, "web1", "db2"))
	if blocked, ok := errors.AsType[*BlockedError](err); !ok || blocked.Member.Slot != 2 || blocked.Blocker.Slot != 1 {
		t.Errorf("got %v, want db.2 to wait for db.1", err)
	}
	check(t, Check(t.Context(), view, contents, tasks(view, "db1", "db2")))
}
