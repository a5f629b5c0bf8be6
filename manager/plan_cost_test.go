package manager

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
)

// TestABranchPlanRendersOnlyTheStacksThatItChanges also logs the CPU time of a plan; see `make bench-comment`.
func TestABranchPlanRendersOnlyTheStacksThatItChanges(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.image("2")
	s.lead()
	files := make(map[string]string)
	for i := range *stacksFlag + 1 {
		files[fmt.Sprintf("app-%d/compose.yaml", i)] = web("1", "")
	}
	s.push(files)
	s.awaitAllStacks()
	s.pullRequest("feature", map[string]string{"app-1/compose.yaml": web("2", "")})

	rendered := func(ref string) (names []string) {
		result, err := s.manager.Plan(t.Context(), control.PlanRequest{Ref: ref})
		must(t, err)
		for _, stack := range result.Stacks {
			if len(stack.Files) > 0 {
				names = append(names, fmt.Sprint(stack.Name, " ", len(stack.Plan.Steps) > 0))
			}
		}
		return names
	}
	var cpuTimes []time.Duration
	for range 5 {
		before := processorTime()
		if got := rendered("feature"); !slices.Equal(got, []string{"app-1 true"}) {
			t.Fatalf("rendered %q, want only app-1, with steps", got)
		}
		cpuTimes = append(cpuTimes, (processorTime() - before).Round(time.Millisecond))
	}
	t.Logf("plan of a branch that changes 1 of %d stacks: CPU time %s", len(files), cpuTimes)
	if got := rendered("main"); len(got) != len(files) {
		t.Errorf("a plan without changes rendered %d of %d stacks", len(got), len(files))
	}
}
