package approval

import (
	"slices"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestIDCoversAllContentsAndRisksAndNothingElse(t *testing.T) {
	for name, test := range map[string]struct {
		edit                 func(*Member)
		sameID, sameContents bool
	}{
		"text":        {func(m *Member) { m.Risks[0].Text = "reworded" }, true, true},
		"order":       {func(m *Member) { slices.Reverse(m.Risks) }, true, true},
		"code":        {func(m *Member) { m.Risks[0].Code = swarm.RiskOtherNode }, false, true},
		"service":     {func(m *Member) { m.Risks[0].Service = "cache" }, false, true},
		"data":        {func(m *Member) { m.Risks[0].Data = "shop/other" }, false, true},
		"fewer risks": {func(m *Member) { m.Risks = m.Risks[1:] }, false, true},
		"content":     {func(m *Member) { m.Content = "" }, false, false},
		"stack":       {func(m *Member) { m.Stack = "store" }, false, false},
	} {
		blog := Member{Stack: "blog", Content: "a"}
		shop := Member{"shop", "b", []swarm.Risk{{Code: swarm.RiskHiddenData}, {Code: swarm.RiskRemovedService}}}
		before := ID(blog, shop)
		test.edit(&shop)
		if after := ID(shop, blog); (after == before) != test.sameID || HasContents(before, shop, blog) != test.sameContents {
			t.Errorf("%s: %s became %s", name, before, after)
		}
	}
}
