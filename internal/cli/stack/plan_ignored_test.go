package stack

import (
	"os"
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
	ignoredFiles{".", []string{"shop/.env", "blog/.env"}}.warn(&out, plan, stored)
	if got := out.String(); strings.Contains(got, "shop") || !strings.Contains(got, "`gitswarm var import news blog/.env`") {
		t.Errorf("got %q, want a warning only for news", got)
	}
}

func TestPlanNamesOnlyTheIgnoredFilesThatAStackWouldRead(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("compose.yaml", []byte("services: {web: {env_file: [{path: local.env, required: false}]}}"), 0o600); err != nil {
		t.Fatal(err)
	}
	plan := control.Plan{Stacks: []control.PlannedStack{{Name: "shop", Files: []string{"compose.yaml"}}}}
	var out strings.Builder
	ignoredFiles{".", []string{"compose.override.yaml", "debug.log", "local.env"}}.warn(&out, plan, nil)
	want := "warning: git ignores compose.override.yaml, so the plan does not use it\nwarning: git ignores local.env, so the plan does not use it\n"
	if out.String() != want {
		t.Errorf("got %q, want %q", &out, want)
	}
}
