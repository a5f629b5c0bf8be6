package feedback

import (
	"context"
	"time"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// replicaPatience is how long after its rollout a commit stays pending while a stack is not healthy.
const replicaPatience = 5 * time.Minute

// notHealthy follows a stack's name in a description. It gives no reason, because the reason changes with every
// restart, and forges limit the number of statuses per commit.
const notHealthy = " was deployed, but is not healthy"

// A shortage is what a commit's status says about a stack whose replicas are missing or unreachable. The zero value
// means that there is none.
type shortage struct {
	summary string
	pending bool // it is too early to call it a failure
	open    bool // the stack still runs the commit, and may recover
}

// shortage examines the stacks of a commit whose rollouts have succeeded. A rollout checks only the services that it
// changes, so it succeeds even if another one cannot start.
func (p *statusPass) shortage(ctx context.Context, result changelog.Change) (found shortage) {
	commit := result.Revision.Commit()
	var running []swarm.StackName
	for _, part := range result.Parts {
		if stack, _ := p.view.Stack(part.Stack); runs(stack, part) && !stack.IsStopped() && p.contents != nil {
			running = append(running, part.Stack)
		} else if p.unhealthy[commit] == part.Stack { // it can no longer recover
			return shortage{summary: string(part.Stack) + notHealthy}
		}
	}
	if len(running) == 0 {
		return found
	}
	now := p.Store.Now()
	overdue := now.Sub(result.Ended) > replicaPatience || p.unhealthy[commit] != ""
	load := func(digest swarm.Digest) (*swarm.Stack, error) { return p.contents(ctx, digest) }
	snap := status.Read(p.view, now, load, running...)
	for _, name := range running {
		stack, _ := p.view.Stack(name)
		switch outcome, ended := snap.JudgeReplicas(stack); {
		case ended && outcome.Code == status.CodeHealthy:
		case ended || overdue:
			p.unhealthy[commit] = name
			return shortage{summary: string(name) + notHealthy, open: true}
		case !found.pending:
			found = shortage{summary: "waiting for " + string(name) + " to become healthy", pending: true, open: true}
		}
	}
	return found
}
