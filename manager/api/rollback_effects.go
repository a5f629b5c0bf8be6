package api

import (
	"context"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/util/prose"
	"github.com/gitswarm/gitswarm/manager/internal/joint"
	"github.com/gitswarm/gitswarm/swarm"
)

// maxNamedLosses limits the addresses and services in one warning.
const maxNamedLosses = 5

// addRollbackWarnings completes the response to a rollback that has begun, given the stack's record before it.
func (s *Server) addRollbackWarnings(ctx context.Context, done *Done, before swarm.StackRecord) {
	record, _ := s.View().Stack(before.Name)
	done.Warnings = slices.Concat(rollbackWarnings(record), canceledWarnings(before, record),
		s.variableWarnings(ctx, before.Healthy, record.Accepted), s.effectWarnings(ctx, before.Healthy, record))
	for _, warning := range done.Warnings {
		done.Text += "\nwarning: " + warning
	}
}

// canceledWarnings names the held commit that a rollback has canceled.
func canceledWarnings(before, after swarm.StackRecord) []string {
	if !before.Held() || after.Problem == nil || after.Problem.Kind != swarm.ProblemQuarantine {
		return nil
	}
	return []string{fmt.Sprintf("%s was held, and is canceled too; to deploy it after all, run `gitswarm retry %s`",
		after.Head.Revision.Short(), after.Name)}
}

// effectWarnings compares the revision that served before a rollback with the one that a stack has accepted.
func (s *Server) effectWarnings(ctx context.Context, served swarm.Rendered, record swarm.StackRecord) []string {
	if served.Content == "" {
		return nil
	}
	from, errFrom := s.contents.load(ctx, served.Content)
	to, errTo := s.contents.load(ctx, record.Accepted.Content)
	if errFrom != nil || errTo != nil { // the rollback has begun, so the request has not failed
		return nil
	}
	return rollbackEffects(record, from, to)
}

// rollbackEffects names what stays down after a rollback, although the stack will be healthy.
func rollbackEffects(record swarm.StackRecord, from, to *swarm.Stack) (warnings []string) {
	var lost []string
	for _, loss := range joint.Lost(from, to) {
		lost = append(lost, loss.String())
	}
	if len(lost) > 0 {
		warnings = append(warnings, fmt.Sprintf("%s loses %s; to return what has moved from another stack, "+
			"roll back that stack too, or revert the commit", record.Name, prose.List(slices.Compact(lost), maxNamedLosses)))
	}
	for _, service := range to.Services {
		if replicas, scaled := record.ReplicasOf(&service); scaled && replicas != service.Replicas {
			warnings = append(warnings, fmt.Sprintf("%s/%s stays scaled to %d; to undo that, run `gitswarm scale %[1]s/%[2]s=%[4]d --wait`",
				record.Name, service.Name, replicas, service.Replicas))
		}
	}
	return warnings
}
