package approval

import (
	"reflect"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestPendingPlanNamesEveryStackAndRisk(t *testing.T) {
	head := swarm.Rendered{Revision: "main@sha1:3f2c91ab3f2c91ab3f2c91ab3f2c91ab3f2c91ab", Content: "sha256:1", Subject: "tidy up"}
	waits := func(plan string, risks ...swarm.Risk) *swarm.Problem {
		return &swarm.Problem{Kind: swarm.ProblemApproval, Plan: plan, Text: "the message", Risks: risks}
	}
	records := []swarm.StackRecord{
		{Name: "blog", Problem: waits("p-1", swarm.Risk{Text: "it owns volumes"})},
		{Name: "docs", Head: head, Problem: waits("p-2", swarm.Risk{Text: "another plan"})},
		{Name: "mail", Head: head, Problem: waits("p-1")},
		{Name: "shop", Head: head, Problem: waits("p-1", swarm.Risk{Text: "a"}, swarm.Risk{Text: "b"}, swarm.Risk{Text: "a"})},
		{Name: "shut", Problem: &swarm.Problem{Kind: swarm.ProblemLoad}},
		{Name: "wiki", Reread: &swarm.Reread{Head: head, Plan: "p-1", Why: "a new default"}},
	}
	want := []StackDescription{
		{"blog", "blog is removed", []string{"it owns volumes"}},
		{"mail", "mail deploys main@3f2c91a (tidy up)", []string{"the message"}},
		{"shop", "shop deploys main@3f2c91a (tidy up)", []string{"a", "b"}},
		{"wiki", "wiki deploys main@3f2c91a (tidy up)", []string{"a new default"}},
	}
	if got, _ := Pending("p-1", records); !reflect.DeepEqual(got.Stacks, want) {
		t.Errorf("got %q, want %q", got.Stacks, want)
	}
	for _, plan := range []string{"", "p-3"} {
		if got, pending := Pending(plan, records); pending {
			t.Errorf("plan %q: got %q, want none", plan, got)
		}
	}
}
