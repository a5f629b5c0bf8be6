package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/approval"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// Approve deploys what waits for a plan, or all new stacks of a commit, and returns the stacks. Whatever
// removes or hides something is approved by its plan alone.
func (m *Manager) Approve(ctx context.Context, plan, by string) (names []swarm.StackName, err error) {
	if err := m.fetchSourcesOf(ctx, plan); err != nil {
		return nil, fmt.Errorf("approve %s: %w", plan, err)
	}
	view := m.store.View()
	if len(awaiting(view, plan)) > 0 {
		return m.approvePlan(ctx, plan, by)
	}
	plans := planSet{}
	for _, record := range view.Stacks() {
		if request, found := control.FindSwitch(record, plan); found {
			_, err := m.switchRevision(ctx, record, request, plan, by)
			return []swarm.StackName{record.Name}, err
		}
		if id := pendingPlan(record); id != "" {
			others, seen := plans[id]
			plans[id] = (others || !seen) && isOnlyNew(record) && status.Matches(record.Head.Revision, plan)
		}
	}
	if maps.DeleteFunc(plans, func(_ string, ofCommit bool) bool { return !ofCommit }); len(plans) == 0 {
		return nil, stalePlan(view, plan)
	}
	for _, id := range slices.Sorted(maps.Keys(plans)) {
		more, err := m.approvePlan(ctx, id, by)
		if names = append(names, more...); err != nil {
			return names, err
		}
	}
	slices.Sort(names)
	return names, nil
}

// approvalFetchTimeout is how long an approval waits for the repository.
const approvalFetchTimeout = 10 * time.Second

// fetchSourcesOf fetches the sources of the stacks that wait for a plan or with a commit, because a push may
// have superseded it since the last poll. A repository that does not respond leaves the plan as it is known.
func (m *Manager) fetchSourcesOf(ctx context.Context, plan string) error {
	view, ids := m.store.View(), make(map[swarm.SourceID]bool)
	for _, record := range awaiting(view, plan) {
		ids[record.Source] = true
	}
	for record := range view.EachStack() {
		if pendingPlan(*record) != "" && status.Matches(record.Head.Revision, plan) {
			ids[record.Source] = true
		}
	}
	bounded, cancel := context.WithTimeout(ctx, approvalFetchTimeout)
	defer cancel()
	var fetches sync.WaitGroup
	for id := range ids {
		fetches.Go(func() {
			if err := m.SyncSource(bounded, id); err != nil {
				m.log.Info("approving without a fetch", "source", id, "plan", plan, "err", err)
			}
		})
	}
	fetches.Wait()
	return ctx.Err()
}

// isOnlyNew reports whether a stack waits for approval for no other reason than that it is new.
func isOnlyNew(record swarm.StackRecord) bool {
	takesOver := record.Transfer != nil && record.Transfer.From != ""
	return record.Accepted.Content == "" && !takesOver && !slices.ContainsFunc(record.Problem.Risks, endangersData)
}

// awaiting returns the stacks that wait for a plan.
func awaiting(view *store.View, plan string) (records []swarm.StackRecord) {
	for record := range view.EachStack() {
		if plan != "" && (pendingPlan(*record) == plan || record.Reread != nil && record.Reread.Plan == plan) {
			records = append(records, *record)
		}
	}
	return records
}

// stalePlan returns the error for a plan that is not pending. If the records of recent changes have it, the
// error describes what has changed since.
func stalePlan(view *store.View, plan string) error {
	shown := make(map[swarm.StackName]approval.Member)
	for change := range view.RecentChanges() {
		for _, part := range change.Parts {
			if old, found := part.Unapproved(plan); found {
				shown[part.Stack] = approval.Member{Stack: part.Stack, Content: old.Content, Risks: old.Risks}
			} else if part.Approval.Plan == plan { // it was approved after all
				delete(shown, part.Stack)
			}
		}
	}
	if len(shown) == 0 {
		return fmt.Errorf("approve %s: no plan with this ID is waiting for approval; run `gitswarm status` to see "+
			"pending plans, or repeat the command that printed the ID", plan)
	}
	var current []approval.Member
	var remedies []string
	for record := range view.EachStack() {
		_, member := shown[record.Name]
		_, renamed := shown[cmp.Or(record.Transfer, &swarm.Transfer{}).From]
		id := pendingPlan(*record)
		if (member || renamed) && id != "" && !slices.Contains(remedies, approveCommand(id)) {
			remedies = append(remedies, approveCommand(id))
			for _, waiting := range awaiting(view, id) {
				current = append(current, approval.Member{Stack: waiting.Name, Content: waiting.Head.Content, Risks: risksOf(waiting.Problem)})
			}
		}
	}
	lines := append([]string{"nothing was changed: the plan was superseded after it was shown"},
		approval.Differences(slices.Collect(maps.Values(shown)), current)...)
	if len(remedies) == 0 {
		return failure.Conflict(strings.Join(lines, "\n"), "run `gitswarm status` to see what is deployed")
	}
	lines = append(lines, "review the current plan, then run "+strings.Join(remedies, " and "))
	return conflict(control.CodeNotApproved, strings.Join(lines, "\n"))
}

// reviewPlans has the sources with pending plans read again, which supersedes those that have become impossible.
func (m *Manager) reviewPlans(ctx context.Context) (err error) {
	retried := make(map[swarm.SourceID]bool)
	for record := range m.store.View().EachStack() {
		if pendingPlan(*record) != "" && !retried[record.Source] {
			retried[record.Source], err = true, errors.Join(err, m.watches.Retry(ctx, record.Source))
		}
	}
	return err
}
