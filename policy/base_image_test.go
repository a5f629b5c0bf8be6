package policy

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestImageRulesApplyToTheBaseImagesOfABuild(t *testing.T) {
	rules, err := Compile(append(Stricter([]string{"example.org"}),
		Rule{Name: "no-builds", Offend: `service.built`},
		Rule{Name: "no-tokens", Offend: `service.build_args.filter(a, a == "TOKEN")`},
		Rule{Name: "trusted", Offend: `service.repository != "example.org/trusted"`},
	))
	if err != nil {
		t.Fatal(err)
	}
	own := &Own{Rules: rules}
	stack := swarm.Stack{Name: "shop", Services: []swarm.Service{{
		Name: "web", Build: &swarm.BuildSpec{Args: map[string]string{"TOKEN": "x"}},
		Task: swarm.TaskSpec{Image: "example.org/trusted", ReadOnly: true, Limits: swarm.Resources{Memory: 1}},
	}}}
	place := func(string, string) (string, int) { return "compose.yaml", 1 }
	check := func(findings []swarm.Finding, want ...string) {
		t.Helper()
		var got []string
		for _, f := range findings {
			got = append(got, f.Rule)
		}
		if !slices.Equal(got, want) {
			t.Errorf("violated rules: got %v, want %v", got, want)
		}
	}
	// Naming a built image after a trusted one does not make it trusted.
	check(own.Offences(stack, time.Time{}, place), "no-builds", "no-tokens", "trusted")

	stack.Services = append(stack.Services, swarm.Service{Name: "db", Task: swarm.TaskSpec{Image: "postgres"}})
	check(own.BaseImageOffences(stack, "web", "node:22", time.Time{}, place), "image-digest", "registries")
	check(own.BaseImageOffences(stack, "web", "example.org/node@sha256:"+strings.Repeat("a", 64), time.Time{}, place))
}
