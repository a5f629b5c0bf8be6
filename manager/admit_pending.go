package manager

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/gitswarm/gitswarm/manager/internal/revisions"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// A pending plan never changes. It keeps its ID while commits leave its stacks alone and it can still be
// carried out. Otherwise it is superseded as a whole: all of its stacks are judged as part of the new commit.

// planSet is a set of plan IDs, and of other results of admissionOf.
type planSet map[string]bool

// pendingPlan returns the plan that a stack's newest commit waits for, or "".
func pendingPlan(record swarm.StackRecord) string {
	if record.Problem == nil {
		return ""
	}
	return record.Problem.Plan
}

// admissionOf identifies the verdict under which a stack's newest commit waits, or returns "". That is its
// pending plan or, once it is admitted, a verdict of its own.
func admissionOf(record swarm.StackRecord) string {
	if record.Applied == nil && (record.Held() || record.AwaitsBuild()) {
		return "stack " + string(record.Name)
	}
	return pendingPlan(record)
}

// stands reports whether a stack waits for a plan that the proposal does not supersede.
func (p *proposal) stands(record swarm.StackRecord) bool {
	return pendingPlan(record) != "" && !p.superseded[pendingPlan(record)]
}

// judgeCommit loads and judges a commit, and does so again whenever it turns out to supersede a plan.
func (r *renderer) judgeCommit(ctx context.Context, load func(superseded planSet) (*proposal, error)) (*proposal, error) {
	superseded := planSet{}
	for {
		p, err := load(superseded)
		if err == nil {
			err = r.judge(ctx, p)
		}
		if err != nil {
			return nil, err
		}
		more, err := r.supersededBy(ctx, p)
		if err != nil || len(more) == 0 {
			return p, err
		}
		maps.Copy(superseded, more)
	}
}

// supersededBy returns the plans of its source that a judged proposal cannot leave as they are.
func (r *renderer) supersededBy(ctx context.Context, p *proposal) (planSet, error) {
	plans, err := r.outdatedGivers(ctx, p)
	if err != nil {
		return nil, err
	}
	altered := p.alteredStacks()
	extendsFirst := !p.source.Approved && slices.ContainsFunc(p.candidates, (*candidate).asks)
	for record := range p.view.EachStack() {
		if plan := pendingPlan(*record); record.Source == p.source.ID && p.stands(*record) {
			plans[plan] = plans[plan] || altered[record.Name] || extendsFirst
		}
		id := admissionOf(*record)
		releasable := waitsAfterAdmission(*record) && id != "" && !p.superseded[id] && p.changes(record.Problem.Hold.After)
		if releasable && r.needsNewApproval(ctx, *p, *record) {
			plans[id] = true
		}
	}
	for plan, superseded := range plans {
		if superseded {
			continue
		}
		if possible, err := r.remainsPossible(ctx, plan, p); err != nil {
			return nil, err
		} else if possible {
			delete(plans, plan)
		} else {
			plans[plan] = true
		}
	}
	return plans, nil
}

// needsNewApproval reports whether a stack has data, new or returned to, that the approval of its held commit does not cover.
func (r *renderer) needsNewApproval(ctx context.Context, trial proposal, record swarm.StackRecord) bool {
	if record.Admission.Revision == "" {
		return true
	}
	if !isLeaving(record) {
		return false
	}
	err := r.askForRemovals(ctx, &trial, []swarm.StackRecord{record}, "") // the release reports an error
	return err == nil && hasUnapprovedRisk(record, trial.asked[record.Name])
}

// changes reports whether a proposal touches or removes a stack.
func (p *proposal) changes(name swarm.StackName) bool {
	return slices.ContainsFunc(p.removed, func(r swarm.StackRecord) bool { return r.Name == name && !p.stands(r) }) ||
		slices.ContainsFunc(p.candidates, func(c *candidate) bool {
			return c.touch == touchYes && c.proceeds() && (c.found.Name == name || c.former == name)
		})
}

// alteredStacks returns the stacks whose verdict a judged proposal changes.
func (p *proposal) alteredStacks() map[swarm.StackName]bool {
	altered := maps.Clone(p.renamed)
	for _, c := range p.candidates {
		altered[c.found.Name] = true
	}
	for _, kept := range p.keptStacks {
		altered[kept.record.Name] = true
	}
	for _, record := range p.removed {
		altered[record.Name] = p.asked[record.Name] != record.Problem
	}
	return altered
}

// remainsPossible reports whether admission would refuse no part of a pending plan after a proposal. Risks
// are left to the approval, because a node that is slow to respond must not change a plan's ID.
func (r *renderer) remainsPossible(ctx context.Context, plan string, after *proposal) (bool, error) {
	p, err := r.proposalOf(ctx, store.Command{Operate: &store.Operate{Approve: plan}}, consent{by: byPendingPlan})
	if errors.Is(err, store.ErrNotFound) { // it has just been approved
		return true, nil
	}
	if err == nil {
		p.beside = after.candidates
		for _, c := range p.candidates {
			c.approved = true
		}
		err = r.judge(ctx, p)
	}
	if err != nil { // its content may be lost, which loading it again repairs
		r.log.Warn("cannot check a pending plan", "plan", plan, "err", err)
		return false, ctx.Err()
	}
	return !p.refused(), nil
}

// withdrawals returns the updates that take former stack names out of superseded plans.
func (p *proposal) withdrawals() (updates []store.AcceptStack) {
	for _, name := range slices.Sorted(maps.Keys(p.renamed)) {
		if record, _ := p.view.Stack(name); p.renamed[name] && p.superseded[pendingPlan(record)] {
			problem := &swarm.Problem{Kind: swarm.ProblemWaiting, Text: "a later commit renames the stack", Superseded: true}
			inheritTakeovers(problem, record)
			updates = append(updates, revisions.Update(record, record.Head, problem))
		}
	}
	return updates
}
