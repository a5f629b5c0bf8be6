package manager

import (
	"fmt"
	"testing"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestPurgeRemovesOneEnvironmentCompletely(t *testing.T) { testPurge(t, false) }

func TestPurgeRemovesTheStacksOfARemovedSource(t *testing.T) { testPurge(t, true) }

func testPurge(t *testing.T, removedBefore bool) {
	s := siteWithVariables(t)
	s.pushAndSync(map[string]string{"gitswarm.yaml": "environments: {live: {stacks: [{path: shop}]}, test: {stacks: [{path: shop, name: x}]}}"})
	_, err := s.manager.ChangeVariables(t.Context(), "x", control.VariablesRequest{Set: map[string]string{"PASSWORD": "test"}}, "")
	must(t, err)
	id, err := s.manager.AddSource(t.Context(), control.NewSource{URL: s.repo, Environment: "test", Approved: true}, "")
	must(t, err)
	s.healthy("x")
	must(t, s.manager.Suspend(t.Context(), "x", "", "ana"))
	for name, scope := range map[string]swarm.SourceID{"live": swarm.EnvironmentScope("live"), "test": swarm.EnvironmentScope("test"), "own": id} {
		s.propose(store.Command{PutToken: &swarm.UserToken{ID: name, Name: name, Role: swarm.UserCI, Source: scope, Hash: []byte(name)}})
		s.propose(store.Command{PutAgeKey: &store.AgeKey{Recipient: name, Secret: name, Environment: name}})
	}
	want, left := "{[x] [] [] [x] [test] [] [] [own test]}", 1
	if removedBefore {
		must(t, s.manager.RemoveSource(t.Context(), id, "ana"))
		want, left = "{[x] [] [] [x] [] [] [] [own]}", 2
	}

	for _, dryRun := range []bool{true, false} {
		if purge, err := s.manager.PurgeSource(t.Context(), id, dryRun, "ana"); err != nil || fmt.Sprint(purge) != want {
			t.Fatalf("dry run %t: got %v and error %v, want %s", dryRun, purge, err, want)
		}
	}
	view := s.config.Store.View()
	if len(view.Sources()) != 1 || len(view.Stacks()) != 1 || len(view.AllVariables()) != 1 || len(view.Tokens()) != left || len(view.AgeKeys()) != left+1 {
		t.Errorf("left: %d sources, %d stacks, variables %v, %d tokens, %d keys",
			len(view.Sources()), len(view.Stacks()), view.AllVariables(), len(view.Tokens()), len(view.AgeKeys()))
	}
	s.runsWithPassword("first")
}
