package policy

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestPreStartStepHasTheBuildGrantsAndExceptionsOfItsService(t *testing.T) {
	rules, err := Compile([]Rule{{Name: "no-builds", Offend: `service.built`}})
	if err != nil {
		t.Fatal(err)
	}
	step := &swarm.PreStart{Service: "web", InheritsImage: true}
	stack := swarm.Stack{Name: "shop", Services: []swarm.Service{{Name: "web", Build: &swarm.BuildSpec{}}, {Name: step.Name(), PreStart: step}}}
	place := func(string, string) (string, int) { return "compose.yaml", 1 }
	for service, want := range map[string]int{"web": 0, "db": 2} {
		own := &Own{Rules: rules, Exceptions: []Exception{{Rule: "no-builds", Stack: "shop", Service: service, Until: time.Unix(0, 0)}}}
		if found := own.Offences(stack, time.Time{}, place); len(found) != want {
			t.Errorf("with an exception for %s: %v, want %d violations", service, found, want)
		}
		verdict, err := rules.Judge(stack, []swarm.Grant{{Rule: "no-builds", Stack: "shop", Service: service}}, place)
		if err != nil || len(verdict.Violations) != want {
			t.Errorf("with a grant for %s: %v, %v, want %d violations", service, verdict.Violations, err, want)
		}
	}
}
