package store

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// operate writes an operator's word on a stack.
func (ch *change) operate(o Operate) error {
	defer ch.putScaleEnds(o.ScaleEnds) // last, because an approval may rename the stack
	if o.Approve != "" {
		return ch.approve(o.Approve)
	}
	record, ok := get[swarm.StackRecord](ch.txn, tableStacks, string(o.Stack))
	if !ok {
		return fmt.Errorf("stack %q: %w: run `gitswarm status` to list stacks", o.Stack, ErrNotFound)
	}

	said, err := ch.say(&record, o)
	if err == nil {
		err = ch.followVariables(&record, o.Variables)
	}
	if err != nil {
		return fmt.Errorf("stack %q: %w", o.Stack, err)
	}
	if record.IsIdle() && !o.Rebalance { // whoever does something to it wants to see what comes of it
		record.Preview = withIdleSince(record.Preview, time.Time{})
	}
	ch.record(record)
	ch.event(swarm.Event{Kind: "operator", Stack: o.Stack, Revision: record.Accepted.Revision, Text: said + ch.byWhom()})
	if record.Preview != nil && !o.Rebalance && !record.Frozen() {
		ch.wakeRestOfPreview(record)
	}
	return nil
}

// say does to the record what the operator wants and returns the words for it.
func (ch *change) say(record *swarm.StackRecord, o Operate) (string, error) {
	switch {
	case o.Suspend != nil:
		record.Suspended = *o.Suspend
		if *o.Suspend == "" {
			ch.followAgain(record)
			return "resumed", nil
		}
		return "suspended (" + *o.Suspend + ")", nil
	case o.EndApply != 0:
		if o.EndApply != record.Version {
			return "", fmt.Errorf("current version is %d, got %d: %w", record.Version, o.EndApply, ErrStale)
		}
		ch.followAgain(record)
		return "follows git again, because the applied content was rolled back", nil
	case o.Stop:
		return ch.stopStack(record)
	case o.Start:
		return ch.startStack(record)
	case len(o.Scale) > 0:
		return scale(record, o.Scale)
	case len(o.Restart) > 0:
		return restart(record, o.Restart), nil
	case o.Retry:
		ch.rerunMigrations(record, o.Migrate)
		return ch.retry(record)
	case o.Rollback != nil:
		return ch.rollback(record, o)
	case o.Accept != nil:
		return redeploy(record, *o.Accept)
	case len(o.Promote) > 0:
		return promote(record, o.Promote)
	case o.Expedite != nil:
		return expedite(record, *o.Expedite)
	case o.Rebalance:
		record.Rebalance = true
		return "rebalance requested", nil
	}
	return "", errors.New("operate: no operation specified")
}

// followAgain ends what was applied by hand. What the repository has of the stack is
// judged anew, as any commit is: until then it waits.
func (ch *change) followAgain(record *swarm.StackRecord) {
	if record.Applied == nil {
		return
	}
	if record.Applied.Local() {
		sources := list[swarm.Source](ch.txn, tableSources, byID)
		if len(sources) == 0 {
			return
		}
		record.Source = sources[0].ID // no source has the stack, so any of them proposes its removal
	}
	record.Applied = nil
	record.Problem = &swarm.Problem{Kind: swarm.ProblemWaiting, Since: ch.now, Text: "the stack tracks its repository again and is waiting for the next sync"}
}

func scale(record *swarm.StackRecord, replicas map[string]int) (string, error) {
	next := maps.Clone(record.Scale)
	if next == nil {
		next = map[string]int{}
	}
	var words []string
	for _, service := range slices.Sorted(maps.Keys(replicas)) {
		n := replicas[service]
		if n < 0 {
			return "", fmt.Errorf("scale %s to %d: replicas cannot be negative", service, n)
		}
		next[service] = n
		words = append(words, fmt.Sprintf("%s to %d", service, n))
	}
	// During a rollout, the scale is for both revisions.
	record.Scale, record.ScaleEnds = next, without(record.ScaleEnds, slices.Collect(maps.Keys(replicas)))
	return "scaled " + strings.Join(words, ", "), nil
}

func restart(record *swarm.StackRecord, services []string) string {
	next := maps.Clone(record.Generation)
	if next == nil {
		next = map[string]uint64{}
	}
	for _, service := range services {
		next[service]++
	}
	record.Generation = next
	return "restarted " + strings.Join(services, ", ")
}

// promote ends the canaries of the services, so that their rollout continues.
func promote(record *swarm.StackRecord, services []string) (string, error) {
	analyses := slices.Clone(record.Rollout.Analyses)
	for _, service := range services {
		at := slices.IndexFunc(analyses, func(a swarm.Analysis) bool { return a.Service == service && a.Weight > 0 })
		if at < 0 {
			return "", fmt.Errorf("promote %s: its canary has already ended", service)
		}
		analyses[at].Weight = 0
	}
	record.Rollout.Analyses = analyses
	return "promoted the canary of " + strings.Join(services, ", "), nil
}

// retry forgets that content failed, and goes for the newest commit again. A
// commit that a rule, a person or the loader holds back stays where it is.
func (ch *change) retry(record *swarm.StackRecord) (string, error) {
	if record.AwaitsBuild() {
		return ch.retryBuilds(record), nil
	}
	if p := record.Problem; p != nil && p.Kind != swarm.ProblemQuarantine && p.Kind != swarm.ProblemWaiting {
		return "", fmt.Errorf("a retry cannot fix this: %s", p.Text)
	}
	head := record.Head
	if head.Content == "" {
		head = record.Accepted
	}
	if head.Content == "" {
		return "", errors.New("retry: no commit has been loaded for this stack")
	}
	release(record, record.Accepted.Content)
	release(record, head.Content)
	ch.accept(record, head)
	return "retried " + head.Revision.Short(), nil
}

// rollback accepts earlier content and quarantines what was accepted, so that
// it does not come back by itself.
func (ch *change) rollback(record *swarm.StackRecord, o Operate) (string, error) {
	to := *o.Rollback
	if to.Content == "" {
		return "", errors.New("roll back: content is required")
	}
	from := record.Accepted
	release(record, to.Content)
	if from.Content != "" && from.Content != to.Content {
		ch.quarantineManually(record, from)
	}
	record.Accepted, record.Removing = to, false
	if record.Held() && record.Admission != nil {
		record.Admission = &swarm.Admission{} // it was judged against the revision that is rolled back
	}
	switch head := record.Head; {
	case !o.CancelsHeld:
		ch.rollBackVariables(record, from, to, o.PastBlocked)
	case record.Preview != nil:
	case head.Revision == to.Revision && head.Variables != to.Variables: // nothing but variables is undone
		record.Head, record.Problem = to, nil
	case record.Held() && head.Content != "" && head.Content != to.Content && !record.Joint.Waits:
		// The gate stays, so a retry waits for it again. A move or a removal concerns other stacks too, and continues.
		ch.quarantineManually(record, head)
		record.Problem = nil
	}
	readAgain(record)
	if record.Problem == nil && record.Head.Content != to.Content {
		record.Problem = &swarm.Problem{
			Kind: swarm.ProblemQuarantine, Since: ch.now,
			Text: "rolled back" + ch.byWhom() + "; `gitswarm retry " + string(record.Name) + "` goes for " + record.Head.Revision.Short() + " again",
		}
	}
	return "rolled back to " + to.Revision.Short(), nil
}

func (ch *change) quarantineManually(record *swarm.StackRecord, left swarm.Rendered) {
	quarantine(record, swarm.Quarantined{
		Content: left.Content, Revision: left.Revision, At: ch.now, Why: swarm.ManualRollback + ch.byWhom(), Manual: ch.recorded,
	})
}

// redeploy accepts the same commit, resolved anew.
func redeploy(record *swarm.StackRecord, again swarm.Rendered) (string, error) {
	if again.Content == "" {
		return "", errors.New("redeploy: content is required")
	}
	if record.Accepted.Revision != again.Revision {
		return "", fmt.Errorf("restart %s: %s has been accepted since; run the command again for that commit", again.Revision.Short(), record.Accepted.Revision.Short())
	}
	record.Accepted = again
	readAgain(record)
	if record.Head.Revision == again.Revision && record.Head.Variables == again.Variables && !record.Head.Unbuilt {
		record.Head, record.Problem = again, nil
	}
	return "redeployed " + again.Revision.Short(), nil
}

// readAgain drops what this build made of a stack's files: that was compared
// with what ran until now.
func readAgain(record *swarm.StackRecord) {
	if record.Reread != nil {
		record.Reread, record.Inputs.Build = nil, ""
	}
}

// approve lets every stack go on whose problem names that plan: its Head is
// accepted, or, where the commit took the stack away, its removal begins. A
// Reread of that plan is accepted. The sources of these stacks may act from now on.
func (ch *change) approve(plan string) error {
	matched := false
	for _, record := range list[swarm.StackRecord](ch.txn, tableStacks, byID) {
		if _, exists := get[swarm.StackRecord](ch.txn, tableStacks, string(record.Name)); !exists {
			continue // an earlier stack of this plan has renamed it
		}
		switch waits := record.Problem != nil && record.Problem.Plan == plan; {
		case plan != "" && record.Reread != nil && record.Reread.Plan == plan:
			ch.accept(&record, record.Reread.Head)
		case !waits:
			continue
		case record.Head.Content != "":
			ch.accept(&record, record.Head)
		case ch.hold(&record, record.Head):
		default:
			beginRemoval(&record)
		}
		matched = true
		ch.record(record)
		ch.event(swarm.Event{Kind: "operator", Stack: record.Name, Revision: record.Head.Revision, Text: "approved plan " + plan + ch.byWhom()})
		ch.approveSource(record.Source)
	}
	if !matched {
		return fmt.Errorf("approve plan %q: %w: run `gitswarm status` to list the plans awaiting approval", plan, ErrNotFound)
	}
	return nil
}

func (ch *change) approveSource(id swarm.SourceID) {
	source, ok := get[swarm.Source](ch.txn, tableSources, string(id))
	if !ok || source.Approved {
		return
	}
	source.Approved = true
	put(ch.txn, tableSources, source)
	ch.marks.source(id)
}
