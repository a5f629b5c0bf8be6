package manager

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/approval"
	"github.com/gitswarm/gitswarm/internal/singlewriter"
	"github.com/gitswarm/gitswarm/manager/internal/manual"
	"github.com/gitswarm/gitswarm/manager/internal/revisions"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// An admitted revision may wait for builds, a deployment window or other stacks, while the cluster changes.
// The data guard therefore runs again when the last wait ends. A risk that is not in the stack's
// swarm.Admission needs a new approval.

// errNewRisk means that a waiting revision was not deployed, and that its stack now reports a new risk.
var errNewRisk = fmt.Errorf("a new risk needs approval: %w", store.ErrStale)

// resume writes an update that ends the wait of a stored revision, unless that has a new risk.
func (r *renderer) resume(ctx context.Context, update store.AcceptStack) error {
	p, err := r.recheck(ctx, update)
	if err == nil {
		err = p.rejected("nothing was changed")
	}
	if err != nil {
		return err
	}
	return r.write(ctx, p, store.Command{AcceptStacks: &store.AcceptStacks{Stacks: []store.AcceptStack{update}}})
}

// recheck judges such an update without writing it. If it finds a new risk, it records that and returns errNewRisk.
func (r *renderer) recheck(ctx context.Context, update store.AcceptStack) (*proposal, error) {
	accept := &store.AcceptStacks{Stacks: []store.AcceptStack{update}}
	p, err := r.proposalOf(ctx, store.Command{AcceptStacks: accept}, consent{by: byAdmission})
	if err == nil {
		err = r.judge(ctx, p)
	}
	if err != nil || len(p.successor) == 0 {
		return p, err
	}
	if err := r.write(ctx, p, store.Command{AcceptStacks: &store.AcceptStacks{Stacks: p.successor}}); err != nil {
		return nil, err
	}
	return nil, errNewRisk
}

// resumes reports whether a proposal ends the last wait of an admitted candidate. It is false for one that an
// earlier release admitted, because that has stored nothing to compare its risks with.
func (p *proposal) resumes(c *candidate) bool {
	record := c.record
	builtCommit := c.built && c.approvedBeforeBuild() && !c.head.Unbuilt
	heldNext := record.AwaitsBuild() && record.Gate != nil && record.Gate.Revision == record.Head.Revision
	return (builtCommit || p.consent.by == byAdmission) && !heldNext && record.Admission != nil
}

// baseFailedSinceAdmission reports whether a waiting commit was admitted during a rollout that has rolled back since.
func (p *proposal) baseFailedSinceAdmission(record swarm.StackRecord) bool {
	commit, found := p.view.CommitResult(record.Source, record.Head.Revision.Commit())
	rollout := record.Rollout
	during := found && !commit.Began.Before(rollout.Began) && !commit.Began.After(rollout.Turned)
	return during && rollout.To.Content == record.Accepted.Content
}

// withoutApprovedRemovals leaves out the running services that a failed revision was admitted to remove. It
// keeps them if another service may take their place, which would miss the rows since the rollback.
func withoutApprovedRemovals(running, failed, next *swarm.Stack) *swarm.Stack {
	if running == nil || len(singlewriter.NewWriters(running, next)) > 0 {
		return running
	}
	rest := *running
	rest.Services = slices.DeleteFunc(slices.Clone(rest.Services), func(s swarm.Service) bool {
		_, kept := failed.Service(s.Name)
		_, returns := next.Service(s.Name)
		return !kept && !returns
	})
	return &rest
}

// hasUnapprovedRisk reports whether a problem has a risk that was not approved for a stack's waiting revision.
// The removal of a stack may have been admitted without approval, so it is never new.
func hasUnapprovedRisk(record swarm.StackRecord, problem *swarm.Problem) bool {
	risks := risksOf(problem)
	if record.Admission.Revision == record.Head.Revision {
		risks = approval.Added(record.Admission.Risks, risks)
	}
	return slices.ContainsFunc(risks, func(r swarm.Risk) bool { return r.Code != swarm.RiskRemovedStack })
}

// honorAdmissions lets the resumed candidates pass whose risks have all been approved.
func (p *proposal) honorAdmissions() {
	for _, c := range p.candidates {
		if c.asks() && p.resumes(c) && !hasUnapprovedRisk(c.record, c.problem) {
			c.problem = nil
		}
	}
}

// reopenAdmissions prepares a plan for each stored revision or held removal that has a new risk.
func (p *proposal) reopenAdmissions() {
	for _, c := range p.candidates {
		if c.asks() {
			p.reopen(c.record, c.head, c.problem.Risks)
		}
	}
	for _, record := range p.released {
		if asked := p.asked[record.Name]; hasUnapprovedRisk(record, asked) {
			p.reopen(record, record.Head, asked.Risks)
		}
	}
}

func (p *proposal) reopen(record swarm.StackRecord, head swarm.Rendered, risks []swarm.Risk) {
	problem := withRisks(nil, record.Name, "", risks...)
	problem.Text = "a new risk arose while the change waited: " + problem.Text
	if head.Revision.Branch() == manual.AppliedRef { // an apply is approved only by repeating it
		problem = &swarm.Problem{Kind: swarm.ProblemPolicy, Text: problem.Text + "repeat the command to review it"}
		head = withContent(head, swarm.Rendered{})
	} else {
		offer(approveCommand, member{record.Name, cmp.Or(head.Content, record.Accepted.Content), problem})
	}
	inheritTakeovers(problem, record)
	p.successor = append(p.successor, revisions.Update(record, head, problem))
}
