package changelog

import (
	"iter"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Unrecorded returns a part for what a stack has begun to do between two states, unless one of its open
// parts covers that. Thus nothing is deployed without a record. Examples are a refused commit that a grant
// admits, a commit that has waited since before an upgrade, and a rollout that is retried after an outage.
func Unrecorded(before, after swarm.StackRecord, open []Part) (Kind, *Part) {
	covered := func(covers func(Part) bool) bool {
		return slices.ContainsFunc(open, func(p Part) bool { return p.State.Outcome != Superseded && covers(p) })
	}
	part := &Part{Stack: after.Name, To: after.Head}
	switch {
	case after.Name == "":
	case after.Removing:
		recovers := before.Rollout.Handover.Failed && !after.Rollout.Handover.Failed
		begins := !before.Removing || recovers || resumes(before, after)
		returns := after.Problem != nil // Head is a later commit, which has the stack again
		if part.Removes = true; begins && !returns && !covered(func(p Part) bool { return p.Removes }) {
			return kindOfRemoval(after), part
		}
	case !same(after.Accepted, before.Accepted):
		if !covered(func(p Part) bool { return p.Accepted() && same(p.To, after.Accepted) }) {
			kind := kindOf(before, after, after.Accepted)
			part.Accept(kind, after)
			return kind, part
		}
	case after.Rollout.ID != before.Rollout.ID:
		if !covered(func(p Part) bool { return p.Rollout == after.Rollout.ID }) {
			part.To, part.FirstRollout = after.Rollout.To, after.Rollout.ID
			if part.To.Content == before.Healthy.Content {
				return Repair, part
			}
			return Retry, part
		}
	case isUnderWay(after.Problem) && !isUnderWay(before.Problem), before.Problem != nil && after.Problem == nil, resumes(before, after):
		if !covered(func(p Part) bool { return len(p.Services) == 0 && p.To.Revision == after.Head.Revision }) {
			part.Removes = after.Head.Content == ""
			return kindOf(before, after, after.Head), part
		}
	}
	return "", nil
}

func same(a, b swarm.Rendered) bool { return a.Content == b.Content && a.Revision == b.Revision }

// isUnderWay reports whether a revision with this problem, which may be nil, is expected to be deployed.
func isUnderWay(problem *swarm.Problem) bool {
	kinds := []swarm.ProblemKind{swarm.ProblemApproval, swarm.ProblemBuilding, swarm.ProblemHeld}
	return problem != nil && slices.Contains(kinds, problem.Kind) && !problem.Hold.Failed
}

func kindOf(before, after swarm.StackRecord, to swarm.Rendered) Kind {
	switch {
	case to.Revision == before.Accepted.Revision, to.Revision == before.Healthy.Revision:
		return Redeploy
	case after.Preview != nil:
		return Preview
	case after.Applied != nil:
		return Apply
	}
	return Commit
}

func kindOfRemoval(stack swarm.StackRecord) Kind {
	if stack.Preview != nil || stack.Applied != nil || stack.Head.Revision == "" {
		return Remove
	}
	return Commit
}

// RecordedBy reports whether a stack's changes were already being recorded at a time. Earlier releases record none.
func RecordedBy(changes iter.Seq[*Change], at time.Time) bool {
	for change := range changes {
		if !change.Began.After(at) {
			return true
		}
	}
	return false
}
