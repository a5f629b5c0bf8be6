package grant

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/policy"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestTheFirstRefusalsCommandAddsEveryGrant(t *testing.T) {
	rules, err := policy.Compile(policy.Builtin())
	if err != nil {
		t.Fatal(err)
	}
	stack := swarm.Stack{Name: "shop"}
	for _, name := range []string{"a", "b", "c"} {
		task := swarm.TaskSpec{HostNet: true, Mounts: []swarm.Mount{
			{Kind: swarm.MountBind, Source: "/etc", Target: "/e"}, {Kind: swarm.MountBind, Source: "/root", Target: "/r"},
		}}
		stack.Services = append(stack.Services, swarm.Service{Name: name, Task: task})
	}
	nowhere := func(string, string) (string, int) { return "", 0 }
	verdict, err := rules.Judge(stack, nil, nowhere)
	if err != nil || len(verdict.Violations) != 9 {
		t.Fatalf("got %v, %v; want nine violations", verdict.Violations, err)
	}
	_, command, _ := strings.Cut(verdict.Violations[0].Text, "`gitswarm policy grant ")
	command, _, _ = strings.Cut(command, "`")
	var words []string
	for i, part := range strings.Split(command, "'") {
		if i%2 == 1 { // quoted
			words = append(words, part)
		} else {
			words = append(words, strings.Fields(part)...)
		}
	}
	requests, err := parseGrants(words)
	var grants []swarm.Grant
	for _, r := range requests {
		grants = append(grants, swarm.Grant{Stack: swarm.StackName(r["stack"]), Service: r["service"], Rule: r["rule"], Value: r["value"]})
	}
	if verdict, _ := rules.Judge(stack, grants, nowhere); err != nil || len(grants) != 9 || verdict.Answer != swarm.Allow {
		t.Errorf("%s\nadds %v, %v, and leaves %v", command, grants, err, verdict.Violations)
	}
}

func TestOneMalformedGrantRejectsAll(t *testing.T) {
	for _, args := range []string{"a privileged +", "+ a privileged", "a privileged + b", "a capability X Y", "a privileged + b/ privileged"} {
		if requests, err := parseGrants(strings.Fields(args)); err == nil {
			t.Errorf("%s: got %v", args, requests)
		}
	}
}
