package manager

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/control"
)

func TestPlanWarnsAboutANameThatTwoEnvironmentsHaveOnOneNetwork(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(map[string]string{"shop/compose.yaml": web("1", "")})
	s.healthy("shop")
	s.push(map[string]string{"gitswarm.yaml": "environments: {live: {stacks: [{path: shop}]}, test: {stacks: [{path: shop, name: x}]}}"})
	s.synced()
	test, err := s.manager.AddSource(t.Context(), control.NewSource{URL: s.repo, Environment: "test"}, "")
	must(t, err)

	for i, c := range []struct {
		service, alias, network string
		warns                   bool
	}{
		{"web", "www", "shop_default", true},
		{"api", "web", "shop_default", true},
		{"api", "www", "shop_default", false},
		{"web", "www", "other", false},
	} {
		branch := fmt.Sprint("change-", i)
		s.pullRequest(branch, map[string]string{"shop/compose.yaml": fmt.Sprintf(
			"services: {%s: {image: REGISTRY/web:1, networks: {net: {aliases: [%s]}}}}\nnetworks: {net: {external: true, name: %s}}\n", c.service, c.alias, c.network)})
		result, err := s.manager.Plan(t.Context(), control.PlanRequest{Source: test, Ref: branch})
		must(t, err)
		if got := fmt.Sprint(result.Stacks[0].Findings); strings.Contains(got, "the name web also resolves") != c.warns {
			t.Errorf("%+v: got the findings %s", c, got)
		}
	}
}
