package manager

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestServiceRemovalDoesNotWaitForStackRemoval(t *testing.T) {
	s := newSite(t)
	s.image("1")
	files := database("data")
	const service = "{image: REGISTRY/web:1, deploy: {update_config: {monitor: 0s}}}"
	files["blog/compose.yaml"] = "services: {web: " + service + ", old: " + service + "}\n"
	s.push(files)
	s.healthy("blog")
	s.healthy("shop")

	s.push(map[string]string{"shop/compose.yaml": "", "blog/compose.yaml": "services: {web: {image: REGISTRY/web:1, environment: {REPAIRED: 'yes'}}}\n"})
	s.until("removing shop needs approval", func(v *store.View) bool {
		record, _ := v.Stack("shop")
		return record.Problem != nil && strings.Contains(record.Problem.Text, "removes stack shop")
	})
	if record := s.record("blog"); record.Problem != nil || record.Accepted != record.Head {
		t.Errorf("blog is held back too: %+v", record.Problem)
	}
}

func TestPlanOfADirectoryHasTheIDOfThePush(t *testing.T) {
	s := siteWithData(t)
	dir := t.TempDir()
	must(t, os.CopyFS(filepath.Join(dir, "keep"), os.DirFS(filepath.Join(s.repo, "keep"))))
	result, err := s.manager.Plan(t.Context(), control.PlanRequest{Dir: dir})
	must(t, err)
	s.push(map[string]string{"shop/compose.yaml": ""})
	if p := result.Stacks[len(result.Stacks)-1].Problem; p == nil || p.Plan != s.asks("shop", "removes stack shop") {
		t.Errorf("got the problem %+v", p)
	}
}

func TestRolledBackRenameIsNoRemoval(t *testing.T) {
	shop := func(names ...string) map[string]string {
		text := "services:\n"
		for _, name := range names {
			text += "  " + name + ": {image: REGISTRY/web:1, deploy: {update_config: {monitor: 0s}, restart_policy: {condition: none}}}\n"
		}
		return map[string]string{"shop/compose.yaml": text}
	}
	for name, next := range map[string][]string{
		"another rename":        {"site", "worker", "mail"},
		"revert, other removal": {"web", "worker"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			s.image("1")
			s.push(shop("web", "worker", "mail"))
			s.healthy("shop")
			s.withAgentPaused(func() {
				s.fails = func(_ *store.View, task swarm.Task) bool { return task.Service.Name() == "app" }
			})
			s.wantOutcome(s.pushChange(shop("app", "worker", "mail")).ID, changelog.RolledBack)
			s.wantExitCode(s.pushChange(shop(next...)), status.CodeHealthy)

			s.pushAndSync(shop(slices.Delete(next, 1, 2)...))
			s.asks("shop", "with this change, 2 of ")
		})
	}
}

func TestAddedServicesDoNotReleaseARemoval(t *testing.T) {
	services := func(names ...string) string {
		text := "services:\n"
		for _, name := range names {
			text += "  " + name + ": {image: REGISTRY/web:1, deploy: {update_config: {monitor: 0s}}}\n"
		}
		return text
	}
	for name, grown := range map[string]string{"to another stack": "blog", "with a new stack": "wiki"} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			s.image("1")
			s.push(map[string]string{"shop/compose.yaml": services("cart"), "blog/compose.yaml": services("a")})
			s.healthy("blog")
			s.healthy("shop")
			s.pushAndSync(map[string]string{"shop/compose.yaml": "", grown + "/compose.yaml": services("a", "b", "c", "d", "e")})
			plan := s.asks("shop", "1 of 2 services")
			s.healthy(swarm.StackName(grown))

			s.pushAndSync(map[string]string{"docs/compose.yaml": services("site")})
			s.healthy("docs")
			if record := s.record("shop"); pendingPlan(record) != plan {
				t.Errorf("shop no longer waits for %s: removing %v, problem %+v", plan, record.Removing, record.Problem)
			}
		})
	}
}
