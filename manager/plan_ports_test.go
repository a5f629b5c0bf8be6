package manager

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/control"
)

func TestPlanNamesFilesPortsAndAnUnlistedOverride(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(map[string]string{"shop/compose.yaml": web("1", "    ports: ['127.0.0.1:8080:80']\n")})
	s.healthy("shop")
	plan := func(branch string, files map[string]string) string {
		s.git(s.repo, "checkout", "-qb", branch)
		s.push(files)
		s.git(s.repo, "checkout", "-q", "main")
		result, err := s.manager.Plan(t.Context(), control.PlanRequest{Ref: branch})
		must(t, err)
		stack := control.PlanOf(result, nil).Stacks[0]
		return fmt.Sprint(stack.Files, stack.Ports, stack.Findings)
	}
	files := map[string]string{"shop/compose.override.yaml": "services: {web: {ports: !override ['8080:80']}}"}
	const shown = "[shop/compose.yaml shop/compose.override.yaml] " +
		"[opens 0.0.0.0:8080->80/tcp (public) for web closes 127.0.0.1:8080->80/tcp (loopback) for web] "
	if got := plan("unlisted", files); !strings.HasPrefix(got, shown+"[{override warned  shop/compose.override.yaml 1") {
		t.Errorf("unlisted: %s", got)
	}
	files["gitswarm.yaml"] = "environments: {live: {stacks: [{path: shop, files: [compose.yaml, compose.override.yaml]}]}}"
	if got := plan("listed", files); got != shown+"[]" {
		t.Errorf("listed: %s", got)
	}
}
