package manager

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/internal/guard"
	"github.com/gitswarm/gitswarm/manager/internal/revisions"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// ask makes a candidate wait for approval because of what it does to data. The alternative explains how to
// avoid that. An approval that the candidate needs already keeps its plan.
func (c *candidate) ask(reason, alternative string) {
	c.endangers = true
	switch {
	case c.problem != nil:
		c.problem.Text = reason + "; " + c.problem.Text
	case !c.stored:
		plan := planOf(c.head)
		c.problem = &swarm.Problem{Kind: swarm.ProblemApproval, Plan: plan, Text: fmt.Sprintf("%s; %s, or run %s", reason, alternative, approveCommand(plan))}
	case c.plan != "":
		c.problem = &swarm.Problem{Kind: swarm.ProblemApproval, Plan: c.plan, Text: reason + "; to go ahead, run " + approveCommand(c.plan)}
	default:
		c.refuse(swarm.ProblemQuarantine, fmt.Sprintf("%s; run `gitswarm retry %s` first", reason, c.found.Name))
	}
}

// proceeds reports whether a candidate will be deployed, if need be after an approval.
func (c *candidate) proceeds() bool {
	return c.stack != nil && (c.problem == nil || c.problem.Kind == swarm.ProblemApproval)
}

// holdTogether makes all stacks that a proposal changes wait under one plan if any of them endangers
// data or removes too much. One stack's part of a change may depend on another's, as when a database
// moves. The removal of a whole stack holds only those that take something over from it.
func (*renderer) holdTogether(_ context.Context, p *proposal) error {
	if !p.source.Approved {
		return nil
	}
	plan, cause := p.leadingPlan()
	if plan == "" {
		return nil
	}
	all := slices.ContainsFunc(p.candidates, func(c *candidate) bool { return c.endangers && c.proceeds() })
	for _, c := range p.candidates {
		switch {
		case c.endangers && c.proceeds():
			c.problem.Text = strings.ReplaceAll(c.problem.Text, approveCommand(c.problem.Plan), approveCommand(plan))
			c.problem.Plan = plan
		case c.problem != nil || c.head.Content == c.record.Accepted.Content:
		case c.touch == touchYes && (all || p.inheritsFromRemoved(c)), p.unblocks(c):
			p.removals.Services = max(p.removals.Services-len(c.removedServices()), 0) // only those without approval count
			c.problem = &swarm.Problem{Kind: swarm.ProblemApproval, Plan: plan, Text: fmt.Sprintf(
				"the same change needs approval for stack %s; see why with `gitswarm status`, then run %s", cause, approveCommand(plan))}
		}
	}
	return nil
}

// unblocks reports whether a candidate has been waiting, and takes over data that another stack gives
// up in this proposal. Its own files need not have changed.
func (p *proposal) unblocks(c *candidate) bool {
	if c.stored || c.record.Problem == nil || c.record.Problem.Kind != swarm.ProblemWaiting {
		return false
	}
	return p.inheritsFromRemoved(c) || slices.ContainsFunc(p.candidates, func(other *candidate) bool {
		return other.endangers && other.proceeds() && c.takesOver(other.before)
	})
}

// inheritsFromRemoved reports whether a candidate takes over data from a stack that the proposal removes.
func (p *proposal) inheritsFromRemoved(c *candidate) bool {
	return slices.ContainsFunc(p.removedContents, c.takesOver) || c.transfer != nil && slices.ContainsFunc(c.transfer.Volumes, func(v swarm.VolumeName) bool {
		return slices.ContainsFunc(p.removed, func(r swarm.StackRecord) bool { return r.Name == p.view.VolumeOwner(v.ID) })
	})
}

// takesOver reports whether a candidate starts to write data of another stack, which may be nil.
func (c *candidate) takesOver(other *swarm.Stack) bool {
	return slices.ContainsFunc(guard.NewWriters(c.before, c.stack), func(w guard.Writer) bool {
		return slices.ContainsFunc(guard.WritersOf(other), func(former guard.Writer) bool {
			return len(w.Shared(former.Writer)) > 0 || w.Service.Name == former.Service.Name
		})
	})
}

// leadingPlan returns the plan that a proposal waits under and a stack that causes it, or "". A
// removal that an earlier commit proposed holds a later commit only if that takes over some of its data.
func (p *proposal) leadingPlan() (string, swarm.StackName) {
	inherits := slices.ContainsFunc(p.candidates, func(c *candidate) bool { return c.proceeds() && c.touch == touchYes && p.inheritsFromRemoved(c) })
	for _, record := range p.removed {
		if p.asked != nil && record.Accepted.Content != "" && (inherits || p.pendingPlan(record) == "") {
			return p.asked.Plan, record.Name
		}
	}
	for _, c := range p.candidates {
		if c.endangers && c.proceeds() {
			return c.problem.Plan, c.found.Name
		}
	}
	return "", ""
}

// pendingPlan returns the plan that a stack waited for before the proposal and still does, or "".
func (p *proposal) pendingPlan(record swarm.StackRecord) string {
	if record.Problem == nil || p.reopened[record.Problem.Plan] {
		return ""
	}
	return record.Problem.Plan
}

// Approve deploys what waits for a plan, or all new stacks of a commit, and returns the stacks. Whatever
// removes or hides something is approved by its plan alone.
func (m *Manager) Approve(ctx context.Context, plan, by string) (names []swarm.StackName, err error) {
	var plans []string
	for _, record := range m.store.View().Stacks() {
		if request, found := control.FindSwitch(record, plan); found {
			_, err := m.switchRevision(ctx, record, request, true, by)
			return []swarm.StackName{record.Name}, err
		}
		isNew := record.Accepted.Content == "" && status.Matches(record.Head.Revision, plan)
		if problem := record.Problem; isNew && problem != nil && problem.Plan != "" && !slices.Contains(plans, problem.Plan) && !m.changesDeployed(problem.Plan) {
			plans = append(plans, problem.Plan)
		}
	}
	if len(plans) == 0 {
		plans = []string{plan}
	}
	for _, each := range plans {
		more, err := m.approvePlan(ctx, each, by)
		names = append(names, more...)
		if err != nil {
			return names, err
		}
	}
	return names, nil
}

// awaiting returns the stacks that wait for a plan.
func awaiting(view *store.View, plan string) []swarm.StackRecord {
	return slices.DeleteFunc(view.Stacks(), func(record swarm.StackRecord) bool {
		return (record.Problem == nil || record.Problem.Plan != plan) && (record.Reread == nil || record.Reread.Plan != plan)
	})
}

// changesDeployed reports whether a plan covers more than new stacks.
func (m *Manager) changesDeployed(plan string) bool {
	return slices.ContainsFunc(awaiting(m.store.View(), plan), func(record swarm.StackRecord) bool { return record.Accepted.Content != "" })
}

func (m *Manager) approvePlan(ctx context.Context, plan, by string) (names []swarm.StackName, err error) {
	for _, record := range awaiting(m.store.View(), plan) {
		if err := m.rotation().RenewWaiting(ctx, record.Name, plan); err != nil {
			return nil, fmt.Errorf("approve %s: stack %s: %w", plan, record.Name, err)
		}
		names = append(names, record.Name)
	}
	if len(names) == 0 {
		return nil, fmt.Errorf("approve %s: no plan with this ID is waiting for approval; run `gitswarm status` to see pending plans", plan)
	}
	view := m.store.View()
	if err := m.operate(ctx, by, store.Operate{Approve: plan}); err != nil {
		return names, errors.Join(err, m.askAgain(ctx, err), m.replan(ctx, plan, err))
	}
	for _, source := range view.Sources() { // its networks come with its first approval
		if now, _ := m.store.View().Source(source.ID); now.Approved && !source.Approved {
			if err := m.watches.Retry(ctx, source.ID); err != nil {
				return names, err
			}
		}
	}
	return names, nil
}

// replan has a plan made again that can no longer be carried out, because other stacks have changed since.
func (m *Manager) replan(ctx context.Context, plan string, cause error) error {
	rejected, ok := errors.AsType[*rejection](cause)
	waiting := awaiting(m.store.View(), plan)
	if !ok || rejected.Code != control.CodeNotApplied || len(waiting) == 0 || waiting[0].Source == "" {
		return nil
	}
	rejected.Detail += fmt.Sprintf("\nthe plan is out of date, and is being made again; see `gitswarm status %s`", waiting[0].Name)
	m.outdatedPlans.Store(plan, true)
	return m.watches.Retry(ctx, waiting[0].Source)
}

// askAgain extends pending plans by the dangers to data that have arisen since they were made, so that
// the next approval confirms those too.
func (m *Manager) askAgain(ctx context.Context, cause error) error {
	rejected, ok := errors.AsType[*rejection](cause)
	if !ok {
		return nil
	}
	var updates []store.AcceptStack
	for _, c := range rejected.candidates {
		if c.problem != nil && c.problem.Kind == swarm.ProblemApproval {
			updates = append(updates, revisions.Update(c.record, c.head, c.problem))
		}
	}
	if len(updates) == 0 {
		return nil
	}
	return m.admitUpdate(ctx, "", updates...)
}
