package manager

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/seeding"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestPlanSaysWhichDataPreviewsWouldGet(t *testing.T) {
	s := siteWithSettings(t)
	backedUp := func(mask string) string {
		return web("1", "    volumes: [\"data:/data\"]\n    x-gitswarm: {backup: {type: postgres"+mask+"}}\nvolumes: {data: {}}\n")
	}
	const withoutData, withData = "previews: {host: \"{name}.{host}\"}\n", "previews: {host: \"{name}.{host}\", data: production}\n"
	s.push(map[string]string{"gitswarm.yaml": withoutData, "shop/compose.yaml": backedUp("")})
	s.healthy("shop")
	expect := func(branch string, files map[string]string, want string) {
		t.Helper()
		s.pullRequest(branch, files)
		result, err := s.manager.Plan(t.Context(), control.PlanRequest{Ref: branch})
		must(t, err)
		if got := strings.Join(result.PreviewData, "\n"); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("the plan of %s says %q, want %q", branch, got, want)
		}
	}
	masked := map[string]string{"gitswarm.yaml": withData, "shop/compose.yaml": backedUp(", mask: mask.sql"), "shop/mask.sql": "SELECT 1"}
	expect("other", map[string]string{"README": "text"}, "")
	expect("unmasked", map[string]string{"gitswarm.yaml": withData}, "shop/data has no mask")
	expect("masked", masked, "`gitswarm policy grant shop/web masked-data previews`")
	s.changeSettings(control.Change{Grant: &swarm.Grant{Stack: "shop", Rule: seeding.MaskedData, Value: seeding.Previews}})
	expect("granted", masked, "they get shop/data after masking")
}
