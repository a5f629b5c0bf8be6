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
	if to == "" {
		return previous(record)
	}
	for _, ended := range record.History {
		// A commit may have been rolled out again with variables that failed.
		worked := ended.Phase == swarm.PhaseHealthy || !slices.ContainsFunc(record.History, func(e swarm.Ended) bool {
			return e.Phase == swarm.PhaseHealthy && e.To.Revision == to && e.To.Variables != ended.To.Variables
		})
		if ended.To.Revision == to && worked && ended.To.Content != "" && ended.To.Content != record.Accepted.Content {
			return ended.To, nil
		}
	}
	return swarm.Rendered{}, fmt.Errorf("revision %s is not retained or is already running; run `gitswarm stack history %s` to list revisions", to.Short(), record.Name)
}

// previous returns the last healthy revision before the current one that has neither failed nor been rolled back since.
// A stack that has just been rolled back has none, so that two people who react to one release undo only that.
func previous(record swarm.StackRecord) (swarm.Rendered, error) {
	if left, found := lastRollback(record); found {
		return swarm.Rendered{}, fmt.Errorf("%s was already %s; to go back further, pass a change from `gitswarm stack history %s`, "+
			"or to undo the rollback, run `gitswarm retry %[3]s`", left.Revision.Short(), left.Why, record.Name)
	}
	current := record.Accepted.Content
	if awaitsResume(record) {
		current = record.Healthy.Content
	}
	candidates := []swarm.Rendered{record.Healthy}
	for _, ended := range record.History {
		if ended.Phase == swarm.PhaseHealthy {
			candidates = append(candidates, ended.To)
		}
	}
	for _, c := range candidates {
		_, quarantined := quarantineOf(record, c.Content)
		if c.Content != "" && c.Content != current && c.Content != record.Accepted.Content && !quarantined {
			return c, nil
		}
	}
	return swarm.Rendered{}, fmt.Errorf("no earlier healthy revision exists; run `gitswarm stack history %s` to list revisions", record.Name)
}

// lastRollback returns what an operator has rolled back from, if the accepted revision is the result of that.
func lastRollback(record swarm.StackRecord) (swarm.Quarantined, bool) {
	accepted, left := record.Accepted, record.Rollout.To
	for i := 0; left.Content == accepted.Content && i < len(record.History); i++ {
		left = record.History[i].To
	}
	isEarlier := accepted.Revision != record.Head.Revision
	ranBefore := slices.ContainsFunc(record.History, func(e swarm.Ended) bool { return e.To.Revision == accepted.Revision })
	returned := left.Content != accepted.Content && (isEarlier || ranBefore)
	if q, found := quarantineOf(record, left.Content); found && q.IsManual() && returned {
		return q, true
	}
	if isEarlier && accepted.Revision != record.Healthy.Revision { // a suspension kept the newest commit from starting
		for _, q := range record.Quarantine {
			if q.IsManual() && q.Revision == record.Head.Revision {
				return q, true
			}
		}
	}
	return swarm.Quarantined{}, false
}

func quarantineOf(record swarm.StackRecord, content swarm.Digest) (swarm.Quarantined, bool) {
	for _, q := range record.Quarantine {
		if q.Content == content {
			return q, true
		}
	}
	return swarm.Quarantined{}, false
}
