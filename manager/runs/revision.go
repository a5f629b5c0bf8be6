package runs

import (
	"slices"

	"github.com/gitswarm/gitswarm/manager/internal/migration"
	"github.com/gitswarm/gitswarm/swarm"
)

// Migrated reports whether the migrations have succeeded that replacing the healthy revision with the accepted one
// takes. Until then, cron jobs run the healthy revision, as replicas do. Healthy is nil in a first deployment.
func Migrated(record swarm.StackRecord, healthy, accepted *swarm.Stack) bool {
	if healthy == nil {
		healthy = &swarm.Stack{}
	}
	rollout := record.Rollout
	isPending := func(m swarm.Service) bool {
		if m.PreStart == nil {
			return rollout.To.Content != record.Accepted.Content || rollout.Jobs[m.Name] != swarm.PhaseHealthy
		}
		service, _ := accepted.Service(m.PreStart.Service)
		isRunOfIt := func(done swarm.CompletedStep) bool { return done.Step == m.Name && done.For == service.Spec }
		return m.PreStart.PerReplica || !slices.ContainsFunc(rollout.Completed, isRunOfIt) // only a healthy rollout proves the former
	}
	return !slices.ContainsFunc(migration.Changed(healthy, accepted), isPending)
}
