package manager

import (
	"testing"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestOnlyNewStacksGetAutomaticDrills(t *testing.T) {
	s := newSite(t)
	s.image("1")
	optedOut := web("1", "    volumes: [\"data:/data\"]\n    x-gitswarm: {backup: {verify: false}}\nvolumes: {data: {}}\n")
	s.push(map[string]string{"shop/compose.yaml": optedOut})
	accepted := func(name swarm.StackName) swarm.StackRecord {
		s.synced()
		record := s.record(name)
		if record.Accepted.Content == "" {
			t.Fatalf("stack %s was not accepted: %+v", name, record)
		}
		return record
	}
	head := accepted("shop").Head

	s.stop()
	source, _ := s.config.Store.View().Source(s.source)
	earlier := store.AcceptStack{Name: "blog", Path: "blog", Head: swarm.Rendered{Revision: head.Revision}, Problem: &swarm.Problem{Kind: swarm.ProblemLoad}}
	s.propose(store.Command{AcceptStacks: &store.AcceptStacks{Source: s.source, Status: source.Status, Stacks: []store.AcceptStack{earlier}}})
	s.push(map[string]string{"blog/compose.yaml": optedOut})
	s.lead()

	for name, want := range map[swarm.StackName]bool{"shop": true, "blog": false} {
		record := accepted(name)
		stack, err := s.manager.content(t.Context(), record.Accepted.Content)
		must(t, err)
		// Earlier releases did not store verify: false, so it would change the digest of their stacks.
		if stored := stack.Services[0].Backup.Verify.Automatic != nil; record.AutomaticDrills != want || stored != want {
			t.Errorf("stack %s has automatic drills: %t, stores verify: %t; want %t", name, record.AutomaticDrills, stored, want)
		}
	}
}
