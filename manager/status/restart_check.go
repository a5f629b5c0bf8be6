package status

import (
	"fmt"

	"github.com/gitswarm/gitswarm/swarm"
)

// RestartRefusal says why a restart of a stack's services would change nothing, or "":
// a rollout that failed half way stays as it is until an operator decides.
func RestartRefusal(r swarm.StackRecord) (why, remedy string) {
	stopped := r.Rollout.Phase == swarm.PhaseFailed || r.Rollout.Phase == swarm.PhasePaused && r.Rollout.From.Content != r.Rollout.To.Content
	if !stopped || !quarantined(r, r.Accepted) {
		return "", ""
	}
	remedy = fmt.Sprintf("push a fix, or retry the same commit: gitswarm retry %s", r.Name)
	if r.Healthy.Content != "" {
		remedy = fmt.Sprintf("run `gitswarm rollback %[1]s` to roll back or `gitswarm retry %[1]s` to retry", r.Name)
	}
	return fmt.Sprintf("the rollout of %s %s, so its replicas are neither replaced nor added: %s", shortCommit(r.Rollout.To.Revision), r.Rollout.Phase, r.Rollout.Why), remedy
}

// ScaleRefusal says why more replicas would not be started, or "". Fewer are always
// possible.
func (s Snapshot) ScaleRefusal(r swarm.StackRecord, replicas map[string]int) (why, remedy string) {
	content, _ := s.ContentOf(Target(r))
	for name, n := range replicas {
		service, known := content.Service(name)
		if !known || n <= s.wantedOf(r, service, nil).replicas {
			continue
		}
		if r.Rollout.Phase == swarm.PhasePaused && r.Rollout.From.Content == r.Rollout.To.Content {
			return "a restart of the stack is paused, so no replicas are added: " + r.Rollout.Why, "fix the cause, then run `gitswarm retry " + string(r.Name) + "`"
		}
		return RestartRefusal(r)
	}
	return "", ""
}
