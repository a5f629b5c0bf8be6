package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/internal/util/prose"
	"github.com/gitswarm/gitswarm/manager/internal/holds"
	"github.com/gitswarm/gitswarm/manager/internal/joint"
	"github.com/gitswarm/gitswarm/manager/internal/manual"
	"github.com/gitswarm/gitswarm/manager/internal/revisions"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// A commit that falls under deployment windows or after:, or that waits for the other stacks of
// its change, stays the stack's Head until it is released here.
// Restarts, scaling, secret rotation and rollbacks work from the accepted revision,
// so they are never held and cannot deploy a held commit. A rollback cancels it.

// holdCheckInterval is how often held commits are compared with the clock. Unlike a timer for the
// next window, this also notices when the clock is set.
const holdCheckInterval = time.Second

// releaseHolds accepts held commits once their rules allow it, until ctx is done. Any change may release any of them.
func (a *accepter) releaseHolds(ctx context.Context) error {
	held := make(map[swarm.StackName]bool)
	together := &joints{renderer: a.renderer, watches: a.watches, stacks: make(map[swarm.StackName]uint64), pulled: controller.NewSignal()}
	defer together.stopPulls()
	reconcile := func(ctx context.Context, request controller.Request) (requeueAt time.Time, _ error) {
		changed := changedStacks(a.store.View(), request.Changes)
		for _, name := range changed {
			held[name] = true
		}
		opens := make(windowCache)
		verdicts, err := together.reconcile(ctx, changed, opens)
		if !errors.Is(err, store.ErrStale) {
			controller.Report(ctx, "changes across stacks", err)
		}
		if a.checkHeld(ctx, held, opens, verdicts); len(held)+len(together.stalled) > 0 || err != nil {
			requeueAt = a.store.Now().Add(holdCheckInterval)
		}
		return requeueAt, nil
	}
	return controller.Run(ctx, a.log, controller.Controller{
		Name: "holds", Store: a.store, Wake: together.pulled, Reconcile: reconcile,
	})
}

// windowCache has the results of holds.NextWindow during one pass.
type windowCache map[*swarm.DeployRules]time.Time

func (c windowCache) next(rules *swarm.DeployRules, now time.Time) time.Time {
	if _, known := c[rules]; !known {
		c[rules] = holds.NextWindow(rules, now)
	}
	return c[rules]
}

// checkHeld updates the given stacks and forgets those that are not held.
func (a *accepter) checkHeld(ctx context.Context, held map[swarm.StackName]bool, opens windowCache, verdicts map[stackVersion]*joint.Verdict) {
	var together []swarm.StackRecord
	for _, name := range slices.Sorted(maps.Keys(held)) {
		view := a.store.View()
		record, _ := view.Stack(name)
		if !record.Held() {
			delete(held, name)
		}
		source, watched := view.Source(record.Source)
		if manual.Held(record) { // neither the source's rules nor its suspension concern an apply
			source, watched = swarm.Source{}, true
		}
		if record.Preview != nil {
			preview, _ := view.PreviewEnvironment(record.Preview.Source, record.Preview.Name)
			source, watched = swarm.Source{Status: swarm.SourceStatus{Rules: preview.DeployRules()}}, true
		}
		watched = watched || changelog.IsLastHeldPart(record, view.EachStack())
		// A removal needs no start, unless an earlier release has held it: an upgrade must not remove a stack.
		removes := isLeaving(record) && waitsAfterAdmission(record)
		frozen := record.Suspended != "" || record.IsStopped() && !removes
		if !record.Held() || !watched || source.Suspended != "" || frozen {
			controller.Report(ctx, string(name), nil)
			continue
		}
		if controller.BackingOff(ctx, string(name)) || ctx.Err() != nil { // recording a failure is itself a change
			continue
		}
		verdict := verdicts[stackVersion{name, record.Version}]
		if verdict == nil && record.Joint.Waits { // the next pass has one
			continue
		}
		rules := source.Status.Rules
		environment := holds.Environment{Rules: rules, Opens: opens.next(rules, a.now()), Stack: view.Stack}
		environment.Waking = func(first swarm.StackRecord) bool { return a.isWaking(ctx, view, first) }
		problem := holdOf(record, environment, cmp.Or(verdict, &joint.Verdict{}))
		if problem == nil && len(record.Joint.Commits) > 0 {
			together = append(together, record)
		} else {
			reportHold(ctx, name, a.updateHold(ctx, record, problem))
		}
	}
	a.releaseTogether(ctx, together)
}

func reportHold(ctx context.Context, name swarm.StackName, err error) {
	if !errors.Is(err, store.ErrStale) { // its change brings it back
		controller.Report(ctx, string(name), err)
	}
}

// releaseTogether releases parts of joint changes. If one has a new risk, the verdicts of the others are
// outdated: a giver must not stop for a receiver that needs approval.
func (a *accepter) releaseTogether(ctx context.Context, records []swarm.StackRecord) {
	for _, record := range records {
		update, err := a.releaseOf(ctx, record)
		if err == nil {
			_, err = a.recheck(ctx, update)
		}
		if errors.Is(err, store.ErrStale) { // the release reports any other error
			return
		}
	}
	for _, record := range records {
		reportHold(ctx, record.Name, a.updateHold(ctx, record, nil))
	}
}

// holdOf returns why a held commit must go on waiting, or nil.
func holdOf(record swarm.StackRecord, environment holds.Environment, verdict *joint.Verdict) *swarm.Problem {
	expedited := record.Gate != nil && record.Gate.Expedited
	if expedited || verdict.Hold != nil && verdict.Hold.Hold.Failed {
		return verdict.Hold
	}
	if verdict.SkipsOrder {
		environment.Rules = nil
	}
	return cmp.Or(environment.Check(record.Name), verdict.Hold)
}

// updateHold records why a commit is held, or releases it if problem is nil.
func (a *accepter) updateHold(ctx context.Context, record swarm.StackRecord, problem *swarm.Problem) (err error) {
	if problem == nil {
		err = a.release(ctx, record)
		if err == nil || errors.Is(err, store.ErrStale) || errors.Is(err, store.ErrNotLeader) {
			return err
		}
		problem = &swarm.Problem{Kind: swarm.ProblemHeld, Text: err.Error()}
	}
	if problem.Text == record.Problem.Text {
		return err
	}
	return errors.Join(err, a.admitUpdate(ctx, "", revisions.Update(record, record.Head, problem)))
}

// releaseOf returns the update that accepts a held commit, with the current secrets.
func (a *accepter) releaseOf(ctx context.Context, record swarm.StackRecord) (store.AcceptStack, error) {
	head, err := a.rotation().Renewed(ctx, record, record.Head)
	if err != nil {
		return store.AcceptStack{}, err
	}
	update, err := a.acceptanceOf(ctx, record, head)
	update.Released, update.Removed = true, head.Content == ""
	if !manual.Held(record) {
		update.Applied = nil
	}
	return update, err
}

// release accepts a held commit, unless it has a new risk.
func (a *accepter) release(ctx context.Context, record swarm.StackRecord) error {
	update, err := a.releaseOf(ctx, record)
	if err != nil {
		return err
	}
	if err := a.resume(ctx, update); err != nil || update.Applied == nil {
		return err
	}
	return a.watches.Retry(ctx, record.Source) // so that the source reports how its commit differs
}

// newlyGated returns updates for the stacks that await approval and come under deployment rules with
// this commit, unless it updates them anyway. The store gates a revision only when a commit records it.
func (c *commit) newlyGated(source swarm.Source, updated []store.AcceptStack) (updates []store.AcceptStack) {
	for record := range c.view.EachStack() {
		asks := record.Source == source.ID && record.Preview == nil && record.Problem != nil && record.Problem.Kind == swarm.ProblemApproval
		if !asks || source.Status.Rules.Restrict(record.Name) || !c.deploy.Restrict(record.Name) ||
			slices.ContainsFunc(updated, func(s store.AcceptStack) bool { return s.Name == record.Name }) {
			continue
		}
		update := revisions.Update(*record, record.Head, record.Problem)
		update.Removed = record.Head.Content == ""
		updates = append(updates, update)
	}
	return updates
}

// Expedite exempts a stack's newest commit from deployment windows and after:, and returns its
// revision. The commit still needs its builds and approvals.
func (m *Manager) Expedite(ctx context.Context, name swarm.StackName, reason, by string) (swarm.Revision, error) {
	record, err := m.record(name)
	switch {
	case err != nil:
		return "", fmt.Errorf("expedite %s: %w", name, err)
	case record.Gate == nil || record.Gate.Revision != record.Head.Revision:
		return "", fmt.Errorf("expedite %[1]s: no commit is held; if you have just pushed, wait until `gitswarm status %[1]s` shows it", name)
	case record.IsStopped():
		return "", fmt.Errorf("expedite %s: the stack is stopped; run `gitswarm start %[1]s` first", name)
	case record.Suspended != "":
		return "", fmt.Errorf("expedite %[1]s: the stack is suspended; run `gitswarm stack resume %[1]s` first", name)
	}
	if record.Problem != nil && record.Problem.Kind == swarm.ProblemQuarantine && changelog.HeadRolledBackManually(record) {
		if err := m.Retry(ctx, name, by); err != nil { // a rollback has canceled the commit
			return "", err
		}
	}
	expedite := store.Expedite{Revision: record.Head.Revision, Reason: reason}
	return expedite.Revision, m.operate(ctx, by, store.Operate{Stack: name, Expedite: &expedite})
}

// planHolds adds to each plan that changes something what its commit would wait for.
func (p *planner) planHolds(rules *swarm.DeployRules, plans []control.StackPlan) {
	opens := holds.NextWindow(rules, p.now())
	for i := range plans {
		plan := &plans[i]
		if len(plan.Plan.Steps) == 0 {
			continue
		}
		if first := holds.Dependencies(rules, plan.Name); len(first) > 0 {
			plan.Waits = append(plan.Waits, "deploys after "+prose.Join(first, ", "))
		}
		if !opens.IsZero() {
			plan.Waits = append(plan.Waits, "held until "+holds.WindowText(opens))
		}
	}
}
