package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/internal/separation"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/policy/rulefile"
	"github.com/gitswarm/gitswarm/swarm"
)

// Every change of the desired state is a proposal that passes judge, and only write puts one into the
// Raft log. A proposal comes from files (a commit, `apply`, `up`, a preview, new variables) or from a
// command on stored revisions (admit_command.go). A plan is judged like a commit, and never written.

// A proposal is a change to one or more stacks.
type proposal struct {
	view       *store.View
	candidates []*candidate        // the stacks that it changes, by name
	removed    []swarm.StackRecord // the stacks that it removes

	removedContents []*swarm.Stack // of those stacks; nil for one that was never accepted

	released []swarm.StackRecord // the stacks whose held removal it begins
	dropped  []swarm.StackName   // the stacks that it removes from a preview, which no guard protects

	// previewStacks is set if the candidate is one stack of a preview's request. It has all of them, as loaded.
	previewStacks map[swarm.StackName]*swarm.Stack

	// These describe a proposal from files.
	source   swarm.Source // zero if removals need no approval
	inferred string       // the environment that the commit names, if the source selects none
	revision swarm.Revision
	rules    []*rulefile.Set // custom policy rules
	deploy   *swarm.DeployRules
	refresh  swarm.Refresh
	siblings siblings
	kept     int                      // stacks that the source has afterwards
	unread   []swarm.StackName        // new stacks that cannot be loaded
	strays   []swarm.StackRecord      // stacks that have left git, and stay only because they were applied manually
	renamed  map[swarm.StackName]bool // former names, whose pending commits it replaces

	superseded planSet      // pending plans whose stacks it judges again
	beside     []*candidate // of another proposal; the networks and volumes that they use must stay
	consent    consent

	rerenders   bool // its candidate is the commit that runs, which keeps mounting volumes that it has given away
	keepsJoints bool // it brings no revision, so its stacks wait for each other as before

	// setAside is optional. It takes out the candidates that turn out to be unchanged.
	setAside func(context.Context) error

	reading     func(swarm.StackName) // optional; is told which stack admission turns to
	directories *directoryJobs        // optional; lets a stack wait for its mounted directories while the others go on

	// The checks fill these in, and the problems of the candidates.
	resolver *separation.Resolver // nil if the cluster has one environment

	moved      bool          // the source's branch or path differs from what was last read
	keptStacks []keptStack   // taken out of removed, because other stacks need them
	removals   swarm.Removal // what is removed without approval
	contested  []mountKey    // of candidates that are refused because of another writer

	asked     map[swarm.StackName]*swarm.Problem // the approval that each removed stack waits for
	approved  []swarm.Risk                       // by the ID that came with the request
	successor []store.AcceptStack                // replaces a pending plan or an admission that has new risks
}

// A check is one step of admission. It records its verdict in the proposal, and returns an error only
// if it cannot read the cluster's state.
type check func(*renderer, context.Context, *proposal) error

// checks returns the steps of admission in order.
func checks() []check {
	return []check{
		// Resolve and policy.
		(*renderer).resolveNames,
		each((*renderer).resolve),
		each((*renderer).resolvePaths),
		each((*renderer).checkPolicy),
		each((*renderer).addImplicitVolumes),
		each((*renderer).addRepositoryVolumes),
		(*renderer).resolveVolumes,
		(*renderer).guardGenerated,
		each((*renderer).storeContent),
		each((*renderer).checkHolds),
		(*renderer).setAsideUnchanged,
		(*renderer).recheckPolicy,
		// Data guard, across all stacks.
		(*renderer).keepNeededNetworks,
		(*renderer).guardServers,
		(*renderer).guardWriters,
		(*renderer).guardData,
		(*renderer).guardMoves,
		(*renderer).guardRemovals,
		each((*renderer).askForOverride),
		// Approval.
		(*renderer).requireApproval,
	}
}

// each turns a step for one stack into a check. It skips stored revisions, which passed that step when
// they were loaded.
func each(step func(*renderer, context.Context, *proposal, *candidate)) check {
	return func(r *renderer, ctx context.Context, p *proposal) error {
		for _, c := range p.candidates {
			if p.reading != nil {
				p.reading(c.found.Name)
			}
			if !c.stored {
				step(r, ctx, p, c)
			}
		}
		return nil
	}
}

func (*renderer) setAsideUnchanged(ctx context.Context, p *proposal) error {
	if p.setAside == nil {
		return nil
	}
	return p.setAside(ctx)
}

// judge runs a proposal through admission.
func (r *renderer) judge(ctx context.Context, p *proposal) error {
	for _, record := range p.removed {
		stack, err := r.deployed(ctx, p.view, record)
		if err != nil {
			return err
		}
		p.removedContents = append(p.removedContents, stack)
	}
	for _, check := range checks() {
		if err := check(r, ctx, p); err != nil {
			return err
		}
	}
	return nil
}

// errOvertaken means that a stack changed while a proposal for it was being judged.
var errOvertaken = fmt.Errorf("the stack changed during admission: %w", store.ErrStale)

// write commits the command that a judged proposal comes down to.
func (r *renderer) write(ctx context.Context, p *proposal, command store.Command) error {
	r.admitting.Lock()
	defer r.admitting.Unlock()
	view := r.store.View()
	if slices.ContainsFunc(p.candidates, func(c *candidate) bool {
		record, _ := view.Stack(c.found.Name)
		return record.Version != c.record.Version
	}) {
		return errOvertaken
	}
	if accept := command.AcceptStacks; accept != nil && slices.ContainsFunc(p.candidates, func(c *candidate) bool { return c.record.Name == "" }) {
		accept.AutomaticDrills = r.store.Speaks(swarm.EpochLevel)
	}
	if accept := command.AcceptStacks; accept != nil {
		r.markKeepsSpread(accept, p.candidates)
		accept.LogKeys = r.store.Speaks(swarm.ConditionsLevel)
	}
	if err := r.addScaleEnds(ctx, command); err != nil {
		return err
	}
	if err := r.joinStacks(ctx, view, p, command.AcceptStacks); err != nil {
		return err
	}
	if accept := command.AcceptStacks; accept != nil && !r.store.Speaks(swarm.ChangeLevel) {
		for i, s := range accept.Stacks {
			if s.Problem != nil {
				older := *s.Problem
				older.Risks, older.Promised, older.PendingMounts, older.Superseded = nil, nil, nil, false
				accept.Stacks[i].Problem = &older
			}
		}
	}
	if len(p.approved) > 0 {
		command.Change = cmp.Or(command.Change, &changelog.Request{})
		command.Change.Plan, command.Change.Risks = p.consent.plan, p.approved
	}
	if endsApply(view, command.AcceptStacks) && r.store.Speaks(previewenv.Level) {
		command.Change = cmp.Or(command.Change, &changelog.Request{})
		command.Change.EndsApply = true
	}
	if err := r.createOwnVolumes(ctx, p); err != nil {
		return err
	}
	_, err := r.store.Propose(ctx, r.store.Recorded(command))
	return err
}

// A rejection is the error for a request that admission does not let through.
type rejection struct {
	*failure.Failure
	candidates []*candidate
}

// Unwrap returns the failure that the API reports.
func (r *rejection) Unwrap() error { return r.Failure }

// rejected returns a *rejection if a judged proposal has problems. The summary states what did not happen.
func (p *proposal) rejected(summary string) error {
	var refused, unapproved []string
	plan := ""
	for _, kept := range p.keptStacks {
		refused = append(refused, string(kept.record.Name)+": "+kept.reason)
	}
	for _, c := range p.candidates {
		switch c.redact(); {
		case c.problem == nil:
		case c.problem.Kind == swarm.ProblemApproval:
			unapproved, plan = append(unapproved, string(c.found.Name)+": "+c.problem.Text), c.problem.Plan
		default:
			refused = append(refused, string(c.found.Name)+": "+formatProblem(c.problem))
		}
	}
	for _, s := range p.successor {
		unapproved = append(unapproved, string(s.Name)+": "+s.Problem.Text)
	}
	if len(refused)+len(unapproved) == 0 {
		return nil
	}
	code := control.CodeNotApplied
	if len(refused) == 0 {
		code = control.CodeNotApproved
	}
	lines := append(refused, unapproved...)
	if p.consent.plan != "" {
		lines = append(lines, "the plan that you approved is out of date: the lines above describe the change as it is now")
	}
	err := &rejection{conflict(code, summary+": "+strings.Join(lines, "\n")), p.candidates}
	if code == control.CodeNotApproved && p.consent.by == bySwitch {
		err.Approval = p.describe(plan)
	}
	if code == control.CodeNotApproved && p.consent.by == byFlag {
		return &control.PlanError{Plan: plan, Err: err}
	}
	return err
}

func conflict(code, detail string) *failure.Failure {
	return &failure.Failure{Title: http.StatusText(http.StatusConflict), Status: http.StatusConflict, Code: code, Detail: detail}
}

// refused reports whether a judged proposal has a problem that no approval solves.
func (p *proposal) refused() bool {
	return len(p.keptStacks) > 0 || slices.ContainsFunc(p.candidates, func(c *candidate) bool { return !c.proceeds() })
}

// problemOf returns the problem for which admission rejected a stack, or nil if err is not a rejection.
func problemOf(err error, name swarm.StackName) *swarm.Problem {
	if rejected, ok := errors.AsType[*rejection](err); ok {
		for _, c := range rejected.candidates {
			if c.found.Name == name {
				return c.problem
			}
		}
	}
	return nil
}

// formatProblem formats a problem with one line per finding, including its file and line number.
func formatProblem(problem *swarm.Problem) string {
	if len(problem.Refuse) == 0 {
		return problem.Text
	}
	var lines []string
	for _, f := range problem.Refuse {
		text := f.Text
		if f.File != "" {
			text = fmt.Sprintf("%s:%d: %s: %s", f.File, max(f.Line, 1), f.Rule, f.Text)
		}
		lines = append(lines, text)
	}
	return strings.Join(lines, "\n")
}
