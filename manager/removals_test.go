package manager

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/store"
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
