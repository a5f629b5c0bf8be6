package manual

import (
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// awaitsResume reports whether a suspension has kept a stack's newest commit from starting. The revision
// to roll back from is then the one that serves.
func awaitsResume(record swarm.StackRecord) bool {
	atRest := record.Rollout.Phase == swarm.PhaseHealthy && record.Rollout.To.Content == record.Healthy.Content
	return record.Suspended != "" && atRest && record.Accepted.Content == record.Head.Content
}

// RollbackTarget returns what a rollback to a revision would deploy. Without a revision, that is the previous
// healthy one.
func RollbackTarget(record swarm.StackRecord, to swarm.Revision) (swarm.Rendered, error) {
	current := record.Accepted.Content
	if awaitsResume(record) {
		current = record.Healthy.Content
	}
	if to == "" && record.Healthy.Content != "" && record.Healthy.Content != current {
		return record.Healthy, nil
	}
	for _, ended := range record.History {
		wanted := ended.To.Revision == to || to == "" && ended.Phase == swarm.PhaseHealthy && ended.To.Content != current
		// A commit may have been rolled out again with variables that failed.
		wanted = wanted && (ended.Phase == swarm.PhaseHealthy || !slices.ContainsFunc(record.History, func(e swarm.Ended) bool {
			return e.Phase == swarm.PhaseHealthy && e.To.Revision == to && e.To.Variables != ended.To.Variables
		}))
		if wanted && ended.To.Content != "" && ended.To.Content != record.Accepted.Content {
			return ended.To, nil
		}
	}
	if to == "" {
		return swarm.Rendered{}, fmt.Errorf("no earlier healthy revision exists; run `gitswarm stack history %s` to list revisions", record.Name)
	}
	return swarm.Rendered{}, fmt.Errorf("revision %s is not retained or is already running; run `gitswarm stack history %s` to list revisions", to.Short(), record.Name)
}
