package manager

import (
	"context"
	"errors"
	"maps"
	"time"

	"github.com/gitswarm/gitswarm/manager/internal/history"
	"github.com/gitswarm/gitswarm/manager/internal/joint"
	"github.com/gitswarm/gitswarm/manager/internal/revisions"
	"github.com/gitswarm/gitswarm/swarm"
)

// guardMoves requires approval for a rollback that would leave an address or a database nowhere, because the
// stack took it over from another one. An operator rolls back one stack, but the move was a change to both.
func (r *renderer) guardMoves(ctx context.Context, p *proposal) (err error) {
	load := func(revision swarm.Rendered) *swarm.Stack {
		stack, failure := r.content(ctx, revision.Content)
		err = errors.Join(err, failure)
		return stack
	}
	loadRetained := func(revision swarm.Rendered) *swarm.Stack {
		stack, _ := r.content(ctx, revision.Content) // a lost revision must not block a rollback
		return stack
	}
	for _, c := range p.candidates {
		if !c.proceeds() || c.preview || c.record.IsStopped() || !p.guardedChange(c).Rollback {
			continue
		}
		lost := joint.Lost(c.healthy, c.stack)
		if len(lost) == 0 {
			continue
		}
		since := lastDeployed(c.record, c.head.Revision)
		// An unreadable archive must not block a rollback either.
		removed, _ := history.Reader{State: p.view, Blobs: r.blobs}.RemovedBeside(ctx, c.record)
		maps.DeleteFunc(removed, func(_ swarm.Revision, name swarm.StackName) bool {
			giver, exists := p.view.Stack(name)
			return exists && (!isLeaving(giver) || giver.Joint.MayReturn())
		})
		c.ask("", joint.Orphaned(lost, c.record, since, removed, loadRetained)...)
		for other := range p.view.EachStack() {
			returnsItself := other.Joint.MayReturn()
			if other.Name == c.found.Name || other.Preview != nil || isLeaving(*other) || returnsItself {
				continue
			}
			if former := joint.HealthySince(*other, since); len(former) > 0 {
				c.ask("", joint.Stranded(lost, other.Name, load(revisions.Base(*other)), former, loadRetained)...)
			}
		}
	}
	return err
}

// lastDeployed returns when the newest retained rollout of a revision began, or the zero time.
func lastDeployed(record swarm.StackRecord, revision swarm.Revision) time.Time {
	for _, ended := range record.History {
		if ended.To.Revision == revision {
			return ended.Began
		}
	}
	return time.Time{}
}
