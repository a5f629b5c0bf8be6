package fakecluster

import (
	"context"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Canary starts a rollout of the commit that waits for a canary of its first service.
func (c *Cluster) Canary(name swarm.StackName, commit Commit, traffic swarm.Traffic) {
	to, now := c.render(name, commit), time.Now()
	canary := swarm.Analysis{Service: commit.Services[0].Name, Weight: 10, Since: now, Until: now.Add(time.Hour), Traffic: traffic}
	c.update(func(s *state) {
		s.updateStack(name, func(r *swarm.StackRecord) {
			r.Head, r.Accepted = to, to
			r.Rollout = swarm.Rollout{
				ID: r.Rollout.ID + 1, From: r.Healthy, To: to, Phase: swarm.PhaseProgressing, Began: now, Analyses: []swarm.Analysis{canary},
			}
		})
	})
}

func (c manager) Promote(_ context.Context, stack swarm.StackName, services []string, by string) ([]string, error) {
	c.recordOp("promote %s %s by %s", stack, services, by)
	return services, nil
}
