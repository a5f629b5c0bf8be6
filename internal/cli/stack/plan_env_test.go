package stack

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/control"
)

func TestPlanSuggestsAnImportOnlyForStacksWithoutStoredVariables(t *testing.T) {
	plan := control.Plan{Stacks: []control.PlannedStack{
		{Name: "shop", Files: []string{"shop/compose.yaml"}}, {Name: "news", Files: []string{"blog/compose.yaml"}},
	}}
	stored := []control.Variable{{Stack: "shop", Name: "A"}, {Stack: "news", Name: "A", Preview: true}, {Stack: "news", Name: "B", Generated: true}}
	var out strings.Builder
	writeEnvWarnings(&out, plan, []envFile{{"shop", "shop/.env"}, {"blog", "blog/.env"}}, stored)
	if got := out.String(); strings.Contains(got, "shop") || !strings.Contains(got, "`gitswarm var import news blog/.env`") {
		t.Errorf("got %q, want a warning only for news", got)
	}
}
