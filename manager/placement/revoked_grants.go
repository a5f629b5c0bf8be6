package placement

import (
	"fmt"
	"slices"
	"sync"

	"github.com/gitswarm/gitswarm/manager/scheduler"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/policy"
	"github.com/gitswarm/gitswarm/swarm"
)

// blockRevoked keeps a container from starting with access that an admin has revoked. A rule that is only new in
// this release blocks nothing, because an upgrade must leave running services alone.
func blockRevoked(w *scheduler.Wanted, view *store.View, stack swarm.StackName, service swarm.Service) {
	cluster, _ := view.Cluster()
	for _, revoked := range cluster.Settings.Revoked {
		if revoked.Stack == stack && violations(stack, service, view.Grants()) > violations(stack, service, append(slices.Clip(view.Grants()), revoked)) {
			w.Blocked = fmt.Sprintf("it needs a grant that was revoked. Remove the setting with a commit, or run `%s`", revoked.Command())
		}
	}
}

func violations(stack swarm.StackName, service swarm.Service, grants []swarm.Grant) int {
	rules, err := BuiltinRules()
	if err != nil { // no manager starts then
		return 0
	}
	nowhere := func(string, string) (string, int) { return "", 0 }
	verdict, _ := rules.Judge(swarm.Stack{Name: stack, Services: []swarm.Service{service}}, grants, nowhere) // admission has evaluated it
	return len(verdict.Violations)
}

// BuiltinRules returns the rules that every manager judges by. They are compiled once in a process, which may be a
// manager several times in its life.
var BuiltinRules = sync.OnceValues(func() (*policy.Rules, error) { return policy.Compile(policy.Builtin()) })
