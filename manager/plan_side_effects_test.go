package manager

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// plannedFindings plans a new branch, and returns the findings for one stack.
func (s *site) plannedFindings(t *testing.T, branch, stack string, files map[string]string) string {
	t.Helper()
	s.git(s.repo, "checkout", "-qb", branch)
	s.push(files)
	s.git(s.repo, "checkout", "-q", "main")
	result, err := s.manager.Plan(t.Context(), control.PlanRequest{Ref: branch})
	must(t, err)
	for _, planned := range control.PlanOf(result, nil).Stacks {
		if planned.Name == stack {
			return fmt.Sprint(planned.Findings)
		}
	}
	t.Fatalf("the plan of %s has no stack %s", branch, stack)
	return ""
}

func TestPlanSaysWhyADuplicateNameRemovesAStack(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(map[string]string{"shop/compose.yaml": web("1", ""), "blog/compose.yaml": web("1", "")})
	s.healthy("shop")
	s.healthy("blog")
	files := map[string]string{"blog/compose.yaml": "name: shop\n" + web("1", "")}
	if got := s.plannedFindings(t, "found", "blog", files); !strings.Contains(got, "another stack has the same name") {
		t.Errorf("without gitswarm.yaml: %s", got)
	}
	files["gitswarm.yaml"] = "environments: {live: {stacks: [{path: shop}, {path: blog}]}}"
	if got := s.plannedFindings(t, "listed", "blog", files); !strings.Contains(got, `"shop" is also used`) {
		t.Errorf("with gitswarm.yaml: %s", got)
	}
}

func TestPlanSaysThatANewFileBackupStopsTheService(t *testing.T) {
	s := newSite(t)
	s.image("1")
	stack := func(backup string) map[string]string {
		return map[string]string{"shop/compose.yaml": web("1", "    volumes: ['data:/data']\n"+backup) + "volumes: {data: {}}\n"}
	}
	const stops, files = "each backup stops web while it archives the files of volume data", "    x-gitswarm: {backup: {schedule: '@daily'}}\n"
	s.push(stack(""))
	s.healthy("shop")
	if got := s.plannedFindings(t, "files", "shop", stack(files)); !strings.Contains(got, stops) {
		t.Errorf("a file backup: %s", got)
	}
	if got := s.plannedFindings(t, "live", "shop", stack("    x-gitswarm: {backup: {keep: 3}}\n")); strings.Contains(got, "stops") {
		t.Errorf("a default file backup: %s", got)
	}
	if got := s.plannedFindings(t, "dump", "shop", stack("    x-gitswarm: {backup: {type: postgres}}\n")); strings.Contains(got, "stops") {
		t.Errorf("a dump: %s", got)
	}
}

func TestOverrideFilesAndMountedFilesAreNotSkippedStacks(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(map[string]string{
		"shop/compose.yaml":           web("1", "    volumes: ['./templates:/templates:ro']\n"),
		"shop/compose.prod.yaml":      web("1", ""),
		"shop/overrides/gpu.yaml":     "services: {web: {deploy: {replicas: 2}}}",
		"shop/templates/compose.yaml": web("1", ""),
		"shop/blog.yaml":              web("1", ""),
	})
	s.until("the commit is accepted", func(v *store.View) bool {
		record, _ := v.Stack("shop")
		return record.Accepted.Content != ""
	})
	var skipped []string
	for _, f := range s.manager.store.View().Sources()[0].Status.PassedOver {
		if f.Class == swarm.Warned {
			skipped = append(skipped, f.File)
		}
	}
	if fmt.Sprint(skipped) != "[shop/blog.yaml]" {
		t.Errorf("skipped stacks: %v, want only shop/blog.yaml", skipped)
	}
}
