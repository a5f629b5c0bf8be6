package manager

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/security/secretspec"
	"github.com/gitswarm/gitswarm/manager/internal/revisions"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/policy/rulefile"
	"github.com/gitswarm/gitswarm/swarm"
)

// A command on stored revisions, such as a rollback, is first applied to a copy of the state. Its
// proposal is the difference that this makes, so a new command is judged without any code of its own.

// admit judges a command on stored revisions, and writes it unless it is rejected.
func (r *renderer) admit(ctx context.Context, command store.Command) error {
	return r.admitAs(ctx, command, consent{})
}

// admitUpdate is admit for updates of stacks' records.
func (r *renderer) admitUpdate(ctx context.Context, by string, updates ...store.AcceptStack) error {
	return r.admit(ctx, store.Command{By: by, AcceptStacks: &store.AcceptStacks{Stacks: updates}})
}

// acceptanceOf returns the update that deploys a stored revision which has been waiting.
func (r *renderer) acceptanceOf(ctx context.Context, record swarm.StackRecord, head swarm.Rendered) (store.AcceptStack, error) {
	update := revisions.Update(record, head, nil)
	c, err := r.storedCandidate(ctx, record.Name, record, head)
	if err == nil && c.stack != nil {
		update.Was = c.stack.Was
	}
	return update, err
}

func (r *renderer) admitAs(ctx context.Context, command store.Command, given consent) error {
	for {
		p, err := r.proposalOf(ctx, command, given)
		if err == nil {
			err = r.judge(ctx, p)
		}
		if err == nil && len(p.successor) > 0 {
			err = r.write(ctx, p, store.Command{AcceptStacks: &store.AcceptStacks{Stacks: p.successor}})
		}
		if err == nil {
			err = p.rejected("nothing was changed")
		}
		if err == nil {
			err = r.writeWithVariables(ctx, p, command)
		}
		if !errors.Is(err, errOvertaken) {
			return err
		}
	}
}

// writeWithVariables is write for a command that the stored variables may have to follow.
func (r *renderer) writeWithVariables(ctx context.Context, p *proposal, command store.Command) (err error) {
	operate := command.Operate
	if operate == nil {
		return r.write(ctx, p, command)
	}
	if operate.Variables, err = r.variablesOfOperation(ctx, p.view, *operate); err != nil {
		return err
	}
	defer func() { operate.Variables = nil }() // another attempt begins with a dry run on a newer state
	if err = r.write(ctx, p, command); operate.Variables != nil && errors.Is(err, store.ErrStale) {
		return errOvertaken
	}
	return err
}

// proposalOf returns what a command would change.
func (r *renderer) proposalOf(ctx context.Context, command store.Command, given consent) (*proposal, error) {
	before, records, err := r.store.DryRun(command)
	if err != nil {
		return nil, err
	}
	p, operate := &proposal{view: before, consent: given}, store.Operate{}
	if command.Operate != nil {
		operate = *command.Operate
	}
	for _, now := range records {
		old, _ := before.Stack(now.Name)
		if isLeaving(now) && !isLeaving(old) && old.Accepted.Content != "" && old.Preview == nil {
			p.removed = append(p.removed, old)
		}
		if now.Removing && old.Preview != nil {
			p.dropped = append(p.dropped, old.Name)
		}
		if now.Removing && waitsAfterAdmission(old) {
			p.released = append(p.released, old)
		}
		if now.Removing {
			continue
		}
		next, changes := deployedBy(operate, old, now)
		c, err := r.storedCandidate(ctx, now.Name, old, next)
		if err != nil {
			return nil, err
		}
		if c.stack == nil {
			continue
		}
		c.starts = startedBy(operate, old, c.stack)
		if c.changes, c.preview = changes, now.Preview != nil; c.preview {
			c.former = renamedFrom(command, now.Name)
		}
		c.approved = operate.Rollback == nil && isAdmitted(old, next)
		if operate.Rollback != nil && c.changes {
			if err := r.askForRevivedValues(ctx, before, c); err != nil {
				return nil, err
			}
		}
		if c.changes || len(c.starts) > 0 {
			p.candidates = append(p.candidates, c)
		}
	}
	return p, nil
}

// renamedFrom returns the stack that a command continues under the given name, or "".
func renamedFrom(command store.Command, name swarm.StackName) swarm.StackName {
	for _, accept := range cmp.Or(command.AcceptStacks, &store.AcceptStacks{}).Stacks {
		if accept.Name == name && accept.Transfer != nil {
			return accept.Transfer.From
		}
	}
	return ""
}

// isLeaving reports whether a stack is being removed, or will be when its deployment window opens.
func isLeaving(record swarm.StackRecord) bool {
	return record.Removing || record.Held() && record.Head.Content == ""
}

// deployedBy returns the revision that a stack runs or waits for after a command, and whether the
// command brings it.
func deployedBy(operate store.Operate, old, now swarm.StackRecord) (swarm.Rendered, bool) {
	pending := func(r swarm.StackRecord) bool { return r.Held() || r.AwaitsBuild() }
	switch {
	case pending(now) && (!pending(old) || old.Head.Content != now.Head.Content):
		return now.Head, true
	case now.Accepted.Content != old.Accepted.Content || operate.Retry && !pending(now):
		return now.Accepted, true
	case now.Suspended != "": // its containers are not those of a commit that waits for the resume
		return status.Target(now), false
	}
	return revisions.Base(now), false
}

// isAdmitted reports whether a revision has passed the data guard and has only been waiting since.
func isAdmitted(record swarm.StackRecord, next swarm.Rendered) bool {
	if record.Held() || record.AwaitsBuild() {
		return next.Revision == record.Head.Revision
	}
	failed := slices.ContainsFunc(record.Quarantine, func(q swarm.Quarantined) bool { return q.Content == record.Accepted.Content })
	return !failed && next.Revision == record.Accepted.Revision && next.Variables == record.Accepted.Variables
}

// startedBy returns the services for which a command starts containers of an unchanged definition.
func startedBy(operate store.Operate, old swarm.StackRecord, stack *swarm.Stack) (names []string) {
	for _, service := range stack.Services {
		replicas, _ := old.ReplicasOf(&service)
		if operate.Start && old.IsStopped() || slices.Contains(operate.Restart, service.Name) || operate.Scale[service.Name] > replicas {
			names = append(names, service.Name)
		}
	}
	return names
}

// storedCandidate returns the candidate for a revision that was rendered before.
func (r *renderer) storedCandidate(ctx context.Context, name swarm.StackName, record swarm.StackRecord, next swarm.Rendered) (*candidate, error) {
	c := &candidate{found: gitsync.Found{Name: name}, record: record, head: next, stored: true}
	err := r.loadRevisions(ctx, c)
	if err == nil && record.Transfer != nil && record.Accepted.Content == "" { // a rename changes what its former stack runs now
		former, _ := r.store.View().Stack(record.Transfer.From)
		c.before, err = r.content(ctx, record.Transfer.Revisions[revisions.Base(former).Content])
	}
	if err == nil {
		c.stack, err = r.content(ctx, next.Content)
	}
	return c, err
}

// checkStart returns an error if policy forbids new containers of a service in a stored revision.
func (r *renderer) checkStart(ctx context.Context, view *store.View, record swarm.StackRecord, revision swarm.Rendered, service string) error {
	c, err := r.storedCandidate(ctx, record.Name, record, revision)
	if err != nil {
		return err
	}
	c.starts = []string{service}
	p := &proposal{view: view, candidates: []*candidate{c}}
	if err := r.judge(ctx, p); err != nil {
		return err
	}
	return p.rejected("nothing was started")
}

// recheckPolicy applies today's policy to the containers that stored revisions would start.
func (r *renderer) recheckPolicy(ctx context.Context, p *proposal) error {
	for _, c := range p.candidates {
		if !c.stored || c.stack == nil {
			continue
		}
		violations, err := r.storedViolations(ctx, p.view, c)
		if err != nil {
			return err
		}
		if len(violations) > 0 {
			c.refuse(swarm.ProblemPolicy, violations[0].Text, violations...)
		}
	}
	return nil
}

func (r *renderer) storedViolations(ctx context.Context, view *store.View, c *candidate) ([]swarm.Finding, error) {
	nowhere := func(string, string) (string, int) { return "", 0 }
	verdict, err := r.rules.Judge(*c.stack, view.Grants(), nowhere)
	if err != nil {
		return nil, err
	}
	violations := append(verdict.Violations, revokedHostAccess(c.stack, view.Grants())...)
	if c.record.Reread != nil && c.record.Reread.Plan == "" && c.head.Revision == c.record.Accepted.Revision {
		violations = nil // only this build's rules refuse the stack, and an upgrade changes nothing that runs
	}
	shared, err := r.revokedSharing(ctx, view, c)
	if err != nil {
		return nil, err
	}
	violations = append(violations, shared...)
	if c.changes && !c.preview && c.head.Revision != revisions.Base(c.record).Revision {
		custom, err := r.newCustomViolations(ctx, view, c)
		if err != nil {
			return nil, err
		}
		violations = append(violations, custom...)
	}
	return slices.DeleteFunc(violations, func(f swarm.Finding) bool { return !c.startsContainers(f.Service) }), nil
}

// startsContainers reports whether a stored candidate gives a service new containers. The empty name
// stands for any service.
func (c *candidate) startsContainers(name string) bool {
	service, _ := c.stack.Service(name)
	accepted, _ := c.accepted.Service(name)
	healthy, _ := c.healthy.Service(name)
	return slices.Contains(c.starts, swarm.DeclaredService(name)) ||
		c.changes && (name == "" || service.Spec != accepted.Spec || service.Spec != healthy.Spec)
}

// newCustomViolations returns the violations of custom rules that a stored candidate would add. These
// rules apply to changes only, so what the stack violates already does not count.
func (r *renderer) newCustomViolations(ctx context.Context, view *store.View, c *candidate) ([]swarm.Finding, error) {
	source, _ := view.Source(c.record.Source)
	repository, err := r.baseRules(source)
	if err != nil { // a rollback must work while the repository is unreachable
		repository = &rulefile.Set{}
	}
	rules, err := r.customRules(view, repository)
	if err != nil {
		return nil, err
	}
	var found [2][]swarm.Finding
	for i, stack := range []*swarm.Stack{c.before, c.stack} {
		if stack, err = r.unsealed(ctx, stack); err != nil {
			return nil, err
		}
		found[i] = refusals(r.ruleViolations(&candidate{stack: stack}, rules))
	}
	added := slices.DeleteFunc(found[1], func(f swarm.Finding) bool { return slices.Contains(found[0], f) })
	for i, f := range added {
		if service, _ := c.stack.Service(f.Service); f.Service == "" || slices.ContainsFunc(service.Task.Files, secretspec.IsRef) {
			added[i].Text = "rule " + f.Rule + " refuses " + c.head.Revision.Short() + "; change the stack with a commit" // the text may quote a secret
		}
	}
	return added, nil
}

// unsealed returns a copy of a stored stack with the secret parts of its specs. The stack may be nil.
func (r *renderer) unsealed(ctx context.Context, stack *swarm.Stack) (*swarm.Stack, error) {
	if stack == nil {
		return stack, nil
	}
	whole := *stack
	whole.Services = slices.Clone(stack.Services)
	for i := range whole.Services {
		if _, err := r.unseal(ctx, &whole.Services[i].Task); err != nil {
			return nil, err
		}
	}
	return &whole, nil
}

// unseal merges a spec's secret part into it, and reports whether it has one.
func (r *renderer) unseal(ctx context.Context, spec *swarm.TaskSpec) (bool, error) {
	ref, sealed := secretspec.Ref(spec)
	if !sealed {
		return false, nil
	}
	secret, err := r.blobs.Get(ctx, ref)
	if err != nil {
		return true, err
	}
	spec.Mounts, spec.Files = slices.Clone(spec.Mounts), slices.DeleteFunc(slices.Clone(spec.Files), secretspec.IsRef)
	return true, secretspec.Join(spec, secret)
}

// waitsAfterAdmission reports whether a stack's change was admitted, but may not begin yet.
func waitsAfterAdmission(r swarm.StackRecord) bool { return r.Held() && r.Admission != nil }
