package manager

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/swarm"
)

// The plan must not revert changes made to the target branch since the pull request was opened.
func TestPlanAgainstBranchShowsMergeResult(t *testing.T) {
	s := newSite(t)
	for _, tag := range []string{"1", "2", "3"} {
		s.image(tag)
	}
	s.push(map[string]string{"shop/compose.yaml": web("1", ""), "blog/compose.yaml": web("1", ""), "wiki/compose.yaml": web("1", "")})
	s.healthy("wiki")
	s.pullRequest("feature", map[string]string{"shop/compose.yaml": web("2", ""), "wiki/compose.yaml": web("2", "")})
	s.push(map[string]string{"blog/compose.yaml": web("2", ""), "late/compose.yaml": web("1", ""), "wiki/compose.yaml": web("3", "")})
	s.healthy("late")
	s.waitForImage("blog", "2")
	s.waitForImage("wiki", "3")

	changes := func(request control.PlanRequest) (*control.PlannedMerge, string) {
		t.Helper()
		request.Source, request.Ref = s.source, "feature"
		plan, err := s.manager.Plan(t.Context(), request)
		must(t, err)
		var names []string
		for _, stack := range plan.Stacks {
			switch {
			case stack.Problem != nil && stack.Problem.Kind != swarm.ProblemApproval:
				names = append(names, string(stack.Name)+": "+stack.Problem.Text)
			case len(stack.Plan.Steps) > 0:
				names = append(names, string(stack.Name))
			}
		}
		return plan.Merge, strings.Join(names, ", ")
	}
	if _, got := changes(control.PlanRequest{}); got != "blog, late, shop, wiki" {
		t.Errorf("plan of the branch alone changes %s", got)
	}
	merge, got := changes(control.PlanRequest{Against: "main"})
	if want := "shop, wiki: wiki/compose.yaml: both sides changed the same lines: merge main into your branch"; got != want || merge.Known || merge.Into.Branch() != "main" || len(merge.Conflicts) != 1 {
		t.Errorf("plan of the merge changes %s, want %s; merge = %+v", got, want, merge)
	}

	s.git(s.repo, "-c", "user.name=Ana", "-c", "user.email=ana@example.org", "merge", "-q", "-X", "ours", "--no-edit", "feature")
	if merge, got := changes(control.PlanRequest{Against: "main"}); got != "" || !merge.Known {
		t.Errorf("plan of a merged branch changes %s, want nothing", got)
	}
	if _, err := s.manager.Plan(t.Context(), control.PlanRequest{Source: s.source, Ref: "feature", Against: "nowhere"}); err == nil || !strings.Contains(err.Error(), "no branch or tag nowhere") {
		t.Errorf("plan against a missing branch: got %v", err)
	}
	if record := s.record("shop"); record.Problem != nil || record.Accepted.Revision.Branch() != "main" {
		t.Errorf("planning changed the stack: %+v", record)
	}
}
