package manager

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/manager/sources"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// An accepter turns the commits fetched from git into accepted stacks, the desired state of the
// cluster. It lives for one leader term; its in-memory state does not survive a failover.
type accepter struct {
	*renderer
	watches    *sources.Watches
	latest     map[swarm.SourceID]gitsync.Report // the last report that had a commit
	prewarm    *time.Timer
	caches     map[swarm.SourceID]*sourceCache
	unreadable map[swarm.SourceID]string // error from reading each source's latest commit
	regranted  bool                      // the grants changed at the start of this term, so policy is re-evaluated for all stacks

	directories *directoryJobs
}

func newAccepter(renderer *renderer, watches *sources.Watches) *accepter {
	return &accepter{
		renderer: renderer, watches: watches, latest: make(map[swarm.SourceID]gitsync.Report),
		caches: make(map[swarm.SourceID]*sourceCache), unreadable: make(map[swarm.SourceID]string),
		directories: &directoryJobs{retry: watches.Retry, slow: make(map[swarm.StackName]*directoryJob)},
	}
}

// follow processes fetch reports one at a time and retries stacks that are waiting. The keys of its
// controller are source IDs.
func (a *accepter) follow(ctx context.Context) error {
	defer a.loader.Close()
	defer a.directories.Wait()
	a.prewarm = time.NewTimer(prewarmDelay)
	calls := make(chan controller.Call)
	return controller.Run(ctx, a.log,
		controller.Controller{Name: "commits", Deferred: true, Calls: calls, Reconcile: a.reconcile},
		controller.Wrap("commits", func(ctx context.Context) error { return a.forward(ctx, calls) }))
}

// forward turns the events of the watches into calls.
func (a *accepter) forward(ctx context.Context, calls chan<- controller.Call) error {
	for {
		var call controller.Call
		select {
		case <-ctx.Done():
			return nil
		case report := <-a.watches.Answers():
			call = func(ctx context.Context) string { return a.receive(ctx, report) }
		case source := <-a.watches.Retries():
			call = func(context.Context) string { return string(source) }
		case <-a.prewarm.C:
			call = a.prepareLoader
		}
		select {
		case <-ctx.Done():
		case calls <- call:
		}
	}
}

// receive returns the source if its latest commit must be processed.
func (a *accepter) receive(ctx context.Context, report gitsync.Report) string {
	if report.Commit != nil {
		a.latest[report.Source] = report
		return string(report.Source)
	}
	defer a.watches.Processed(report)
	if err := a.accept(ctx, report); err != nil { // a success must not hide a commit that keeps failing
		controller.Report(ctx, string(report.Source), err)
		return string(report.Source)
	}
	return ""
}

// submoduleFetchTime is how long gitsync may fetch a submodule, which happens while a commit is loaded.
const submoduleFetchTime = 30 * time.Minute

func (a *accepter) reconcile(ctx context.Context, r controller.Request) (time.Time, error) {
	source := swarm.SourceID(r.Key)
	report, fetched := a.latest[source]
	if !fetched {
		return time.Time{}, nil
	}
	a.latest[source] = gitsync.Report{Source: source, Commit: report.Commit} // a retry is not a fetch
	controller.Step(ctx, submoduleFetchTime)
	err := a.accept(ctx, report)
	if ctx.Err() == nil && !errors.Is(err, store.ErrNotLeader) {
		a.watches.Processed(report)
	}
	if err == nil {
		a.directories.cancelObsolete(a.store.View())
	}
	a.prewarm.Reset(prewarmDelay)
	return a.nextRetry(source), err
}

// describeReading has status show a new commit that takes long to read. The function that it returns adds the
// stack that is being checked.
func describeReading(ctx context.Context, source swarm.Source, commit *gitsync.Commit) func(swarm.StackName) {
	if commit.Revision == source.Status.Head { // the records of its stacks are up to date
		return nil
	}
	controller.Describe(ctx, "", "reading "+commit.Revision.Short())
	return func(stack swarm.StackName) {
		controller.Describe(ctx, string(stack), fmt.Sprintf("reading %s (stack %s)", commit.Revision.Short(), stack))
	}
}

func (a *accepter) prepareLoader(ctx context.Context) (noKey string) {
	if len(a.store.View().Sources()) > 0 { // without a source there is no commit to load
		a.loader.Prepare(ctx)
	}
	return ""
}

// prewarmDelay is how long after a commit the loader process for the next commit is started. The
// delay leaves the CPU to the rollout that has just begun.
const prewarmDelay = 3 * time.Second

// nextRetry returns when to retry the source's waiting stacks, or the zero time if there are none.
// A stack waits when it needs something outside its own files, such as a registry or a secret.
func (a *accepter) nextRetry(source swarm.SourceID) time.Time {
	var waiting []swarm.Problem
	for _, record := range a.store.View().Stacks() {
		if record.Source == source && record.Problem != nil && (record.Problem.Kind == swarm.ProblemWaiting || a.caches[source].lacksSubmodule(record)) {
			waiting = append(waiting, *record.Problem)
		}
		if record.Source == source && pendingPlan(record) != "" && record.Transfer != nil { // the former owner may change
			waiting = append(waiting, *record.Problem)
		}
	}
	if a.unreadable[source] != "" { // another source may release the stack's name, or a node may gain support for encryption
		src, _ := a.store.View().Source(source)
		waiting = append(waiting, swarm.Problem{Since: src.Status.Since})
	}
	if cache := a.caches[source]; cache != nil && !cache.compared && a.config.Build != "" { // a manager on an older build is still a voter
		waiting = append(waiting, swarm.Problem{})
	}
	if cache := a.caches[source]; cache != nil && cache.gives { // the receiving source may be changed or removed
		waiting = append(waiting, swarm.Problem{})
	}
	return earliestRetry(waiting, a.now())
}

// earliestRetry returns when the first of the problems is due for a retry. Each problem's backoff
// is as long as the problem has already lasted, but at least 2s and at most 30s.
func earliestRetry(waiting []swarm.Problem, now time.Time) (earliest time.Time) {
	const minBackoff, maxBackoff = 2 * time.Second, 30 * time.Second
	for _, problem := range waiting {
		wait := min(max(now.Sub(problem.Since), minBackoff), maxBackoff)
		if at := now.Add(wait); earliest.IsZero() || at.Before(earliest) {
			earliest = at
		}
	}
	return earliest
}

// applyGrants copies the grants (the policy exceptions in the manager's configuration) into the
// cluster state, where policy checks read them. If the grants changed, every stack is checked again
// after the next fetch of its source.
func (a *accepter) applyGrants(ctx context.Context) error {
	a.regranted = !slices.Equal(a.config.Grants, a.store.View().FileGrants())
	if !a.regranted {
		return nil
	}
	return a.propose(ctx, store.Command{PutGrants: &store.PutGrants{Grants: a.config.Grants}})
}
