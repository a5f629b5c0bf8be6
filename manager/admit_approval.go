package manager

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"

	"github.com/gitswarm/gitswarm/internal/approval"
	"github.com/gitswarm/gitswarm/internal/singlewriter"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/internal/util/errtext"
	"github.com/gitswarm/gitswarm/internal/util/prose"
	"github.com/gitswarm/gitswarm/manager/internal/revisions"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// The checks only collect risks. The last step of admission groups the stacks into plans, and offer gives
// each plan its ID.

// consent describes how a proposal gets its approval.
type consent struct {
	by      route
	plan    string          // the ID that came with the request, if any
	subject approval.Member // of bySwitch
}

// A route is a way in which a proposal is approved.
type route int

const (
	byWaiting     route = iota // a commit waits in the state; a command cannot, and is refused
	byPendingPlan              // the proposal is the approval of such a commit
	bySwitch                   // `approve` repeats a rollback or retry
	byFlag                     // the user repeats an apply with --approve
	byAdmission                // a stored revision has waited since it was admitted
)

// withRisks adds risks to a stack's request for approval, which may be nil. The alternative explains how to
// avoid them. The text ends where offer appends the command.
func withRisks(problem *swarm.Problem, stack swarm.StackName, alternative string, risks ...swarm.Risk) *swarm.Problem {
	if problem == nil {
		if problem = (&swarm.Problem{Kind: swarm.ProblemApproval}); alternative != "" {
			problem.Text = alternative + ", or "
		}
	}
	problem.Text, problem.Risks = approval.Describe(risks)+"; "+problem.Text, slices.Concat(risks, problem.Risks)
	for i, risk := range risks {
		if problem.Risks[i].Stack = stack; path.IsAbs(risk.Data) { // a host path may contain a secret value
			problem.Risks[i].Data = fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(risk.Data)))
		}
		if risk.Code == swarm.RiskDroppedTakeover {
			problem.Volumes = append(problem.Volumes, swarm.VolumeID(risk.Data))
		}
	}
	return problem
}

// ask makes a candidate wait for the approval of risks, if there are any.
func (c *candidate) ask(alternative string, risks ...swarm.Risk) {
	if c.stored { // it has no files to change
		alternative = ""
	}
	if len(risks) > 0 {
		c.problem = withRisks(c.problem, c.found.Name, alternative, risks...)
	}
}

// asks reports whether a candidate needs an approval that has no plan yet.
func (c *candidate) asks() bool {
	return c.problem != nil && c.problem.Kind == swarm.ProblemApproval && c.problem.Plan == ""
}

// holdsOthers reports whether the other stacks of a change must wait with a candidate.
func (c *candidate) holdsOthers() bool {
	return c.asks() && slices.ContainsFunc(c.problem.Risks, func(r swarm.Risk) bool {
		return r.Code == swarm.RiskFirstDeployment || endangersData(r)
	})
}

func endangersData(r swarm.Risk) bool {
	harmless := []swarm.RiskCode{swarm.RiskFirstDeployment, swarm.RiskNewLocation, swarm.RiskUpgrade, swarm.RiskSameChange, swarm.RiskOverrideFile}
	return !slices.Contains(harmless, r.Code)
}

func risksOf(problem *swarm.Problem) []swarm.Risk { return cmp.Or(problem, &swarm.Problem{}).Risks }

// A member is a stack in a plan that is being made.
type member struct {
	stack   swarm.StackName
	content swarm.Digest
	problem *swarm.Problem // nil if it has no risks
}

// member leaves the requests for builds out of the content. They name the commit, which changes in a merge,
// while the services identify what is built.
func (c *candidate) member() member {
	m := member{c.found.Name, c.head.Content, c.problem}
	if subject := c.approvalSubject(); subject != "" {
		m.content = subject
	} else if c.head.Unbuilt {
		stack := c.stack.WithoutImplicitVolumes()
		stack.Builds = nil
		if data, err := codec.Encode(&stack); err == nil {
			m.content = swarm.Digest(fmt.Sprintf("sha256:%x", sha256.Sum256(data)))
		}
	}
	return m
}

// offer makes one plan of the members, completes their problems with the command for it, and returns its ID.
func offer(command func(plan string) string, members ...member) string {
	var all []approval.Member
	for _, m := range members {
		all = append(all, approval.Member{Stack: m.stack, Content: m.content, Risks: risksOf(m.problem)})
	}
	plan := approval.ID(all...)
	nameOtherRisks(members)
	for _, m := range members {
		if m.problem != nil {
			m.problem.Plan = plan
			m.problem.Text += "run " + command(plan)
		}
	}
	return plan
}

// maxNamedStacks limits the other stacks that a request for approval names.
const maxNamedStacks = 3

// nameOtherRisks adds to the risk to one stack's data that the plan puts other stacks at risk too.
func nameOtherRisks(members []member) {
	atRisk := slices.DeleteFunc(slices.Clone(members), func(m member) bool { return !slices.ContainsFunc(risksOf(m.problem), endangersData) })
	if len(atRisk) < 2 {
		return
	}
	var names []string
	for _, m := range atRisk {
		names = append(names, string(m.stack))
	}
	for i, m := range atRisk {
		others := prose.List(slices.Concat(names[:i], names[i+1:]), maxNamedStacks)
		m.problem.Text = "the plan also has risks for " + others + "; " + m.problem.Text
	}
}

// describe returns the description of a plan that is not stored. Its problems must have been redacted.
func (p *proposal) describe(plan string) *approval.PlanDescription {
	description := &approval.PlanDescription{Plan: plan}
	for _, c := range p.candidates {
		description.Add(c.found.Name, c.head, risksOf(c.problem))
	}
	return description
}

func approveCommand(plan string) string { return "`gitswarm approve " + plan + "`" }

func approveFlag(plan string) string { return "the same command with " + errtext.ApproveFlag + plan }

// requireApproval turns the risks of a proposal into plans, unless the request has approved exactly those.
func (*renderer) requireApproval(_ context.Context, p *proposal) error {
	p.honorAdmissions()
	switch p.consent.by {
	case byAdmission:
		p.reopenAdmissions()
	case byWaiting:
		p.offerPlans()
	case byPendingPlan:
		p.checkPendingPlan()
	default:
		p.checkRepeated()
	}
	return nil
}

// offerPlans makes one plan of the stacks that must change together, and one of each other stack that asks.
func (p *proposal) offerPlans() {
	var together []member
	if p.repeatsRemovals() {
		for _, record := range p.removed {
			if p.asked[record.Name] != nil {
				p.asked[record.Name] = record.Problem
			}
		}
	} else {
		for _, name := range slices.Sorted(maps.Keys(p.asked)) {
			record, _ := p.view.Stack(name)
			together = append(together, member{name, record.Accepted.Content, p.asked[name]})
		}
	}
	for _, c := range p.candidates {
		if c.asks() && c.stored {
			c.refuse(swarm.ProblemQuarantine, fmt.Sprintf("%srun `gitswarm retry %s` first", c.problem.Text, c.found.Name))
		} else if c.holdsOthers() {
			together = append(together, c.member())
		}
	}
	if len(together) > 0 {
		offer(approveCommand, append(together, p.holdTogether(together[0].stack)...)...)
	}
	for _, c := range p.candidates {
		if c.problem != nil && c.proceeds() { // only the removals without approval count
			p.removals.Services = max(p.removals.Services-len(c.removedServices()), 0)
		}
		if !c.asks() {
			continue
		}
		if offer(approveCommand, c.member()); c.newcomer && c.head.Revision.Commit() != "" {
			c.problem.Text += fmt.Sprintf(", or `gitswarm approve %.7s` for all new stacks in this commit", c.head.Revision.Commit())
		}
	}
}

// repeatsRemovals reports whether the removals that need approval wait for it already, with the same risks,
// and no changed stack takes anything over from them.
func (p *proposal) repeatsRemovals() bool {
	for _, record := range p.removed {
		waits := p.stands(record) && record.Head.Content == ""
		if asked := p.asked[record.Name]; asked != nil && (!waits || !approval.Covers(record.Problem, asked.Risks)) {
			return false
		}
	}
	return !slices.ContainsFunc(p.candidates, func(c *candidate) bool {
		return c.proceeds() && c.touch == touchYes && p.inheritsFromRemoved(c)
	})
}

// checkRepeated judges a request whose plan is not stored. It passes if it came with the ID that it has now.
func (p *proposal) checkRepeated() {
	if !slices.ContainsFunc(p.candidates, (*candidate).asks) {
		return
	}
	var members []member
	for _, c := range p.candidates {
		if c.proceeds() {
			members = append(members, c.member())
		}
	}
	command := approveFlag
	if p.consent.by == bySwitch {
		command, members[0].content = approveCommand, p.consent.subject.Content
	}
	if offer(command, members...) != p.consent.plan {
		return
	}
	for _, c := range p.candidates {
		if c.redact(); c.proceeds() {
			p.approved, c.problem = append(p.approved, risksOf(c.problem)...), nil
		}
	}
}

// checkPendingPlan lets an approval pass if its plan has shown all of today's risks. Otherwise it prepares
// the plan that supersedes it, with the same stacks and contents.
func (p *proposal) checkPendingPlan() {
	found := make(map[swarm.StackName][]swarm.Risk)
	for name, problem := range p.asked {
		found[name] = problem.Risks
	}
	for _, c := range p.candidates {
		if c.asks() {
			found[c.found.Name], c.problem = c.problem.Risks, nil
		}
	}
	records := awaiting(p.view, p.consent.plan)
	hasNewRisk := func(r swarm.StackRecord) bool { return !approval.Covers(r.Problem, found[r.Name]) }
	if p.refused() || !slices.ContainsFunc(records, hasNewRisk) {
		for _, record := range records { // a plan of an earlier release has stored no risks
			shown := risksOf(record.Problem)
			p.approved = append(append(p.approved, shown...), approval.Added(shown, found[record.Name])...)
		}
		return
	}
	var members []member
	for _, record := range records {
		head, shown := record.Head, risksOf(record.Problem)
		if pendingPlan(record) != p.consent.plan {
			head, shown = record.Reread.Head, []swarm.Risk{{Code: swarm.RiskUpgrade, Text: record.Reread.Why}}
		} else if len(shown) == 0 {
			shown = []swarm.Risk{{Code: swarm.RiskUpgrade, Text: "the change has been waiting since before an upgrade"}}
		}
		problem := withRisks(nil, record.Name, "", slices.Concat(approval.Added(shown, found[record.Name]), shown)...)
		inheritTakeovers(problem, record)
		members = append(members, member{record.Name, cmp.Or(head.Content, record.Accepted.Content), problem})
		p.successor = append(p.successor, revisions.Update(record, head, problem))
	}
	offer(approveCommand, members...)
}

// proceeds reports whether a candidate will be deployed, if need be after an approval.
func (c *candidate) proceeds() bool {
	return c.stack != nil && (c.problem == nil || c.problem.Kind == swarm.ProblemApproval)
}

// holdTogether makes the other stacks that a proposal changes wait with one that endangers data or removes
// too much, and returns them. One stack's part of a change may depend on another's, as when a database
// moves. The removal of a whole stack holds only those that take something over from it.
func (p *proposal) holdTogether(cause swarm.StackName) (held []member) {
	all := slices.ContainsFunc(p.candidates, (*candidate).holdsOthers)
	for _, c := range p.candidates {
		changes := c.proceeds() && c.head.Content != c.record.Accepted.Content
		if !changes || c.holdsOthers() {
			continue
		}
		if involved := c.touch == touchYes && (all || p.inheritsFromRemoved(c)); !involved && !p.unblocks(c) {
			continue
		}
		if c.problem == nil {
			c.ask("", swarm.Risk{Code: swarm.RiskSameChange, Text: "the same change needs approval for stack " + string(cause)})
			c.problem.Text += "see why with `gitswarm status`, then "
		}
		held = append(held, c.member())
	}
	return held
}

// unblocks reports whether a candidate has been waiting, and takes over data that another stack gives
// up in this proposal. Its own files need not have changed.
func (p *proposal) unblocks(c *candidate) bool {
	if c.stored || c.record.Problem == nil || c.record.Problem.Kind != swarm.ProblemWaiting {
		return false
	}
	return p.inheritsFromRemoved(c) || slices.ContainsFunc(p.candidates, func(other *candidate) bool {
		return other.holdsOthers() && c.takesOver(other.before)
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
	return slices.ContainsFunc(singlewriter.NewWriters(c.before, c.stack), func(w singlewriter.Writer) bool {
		return slices.ContainsFunc(singlewriter.WritersOf(other), func(former singlewriter.Writer) bool {
			return len(w.Shared(former.Writer)) > 0 || w.Service.Name == former.Service.Name
		})
	})
}

func (m *Manager) approvePlan(ctx context.Context, plan, by string) (names []swarm.StackName, err error) {
	for _, record := range awaiting(m.store.View(), plan) {
		if err := m.rotation().RenewWaiting(ctx, record.Name, plan); err != nil {
			return nil, fmt.Errorf("approve %s: stack %s: %w", plan, record.Name, err)
		}
		names = append(names, record.Name)
	}
	view := m.store.View()
	err = m.admitAs(ctx, store.Command{By: by, Operate: &store.Operate{Approve: plan}}, consent{by: byPendingPlan, plan: plan})
	if errors.Is(err, store.ErrNotFound) {
		return nil, stalePlan(m.store.View(), plan)
	}
	if err != nil {
		return names, errors.Join(err, m.reviewPlans(ctx))
	}
	for _, source := range view.Sources() { // its networks come with its first approval
		if now, _ := m.store.View().Source(source.ID); now.Approved && !source.Approved {
			if err := m.watches.Retry(ctx, source.ID); err != nil {
				return names, err
			}
		}
	}
	return names, m.reviewPlans(ctx)
}
