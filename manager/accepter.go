package manager

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/timers"
	"github.com/gitswarm/gitswarm/manager/sources"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// An accepter turns the commits fetched from git into accepted stacks, the desired state of the
// cluster. It lives for one leader term; its in-memory state does not survive a failover.
type accepter struct {
	*renderer
	watches    *sources.Watches
	caches     map[swarm.SourceID]*sourceCache
	unreadable map[swarm.SourceID]string // error from reading each source's latest commit
	regranted  bool                      // the grants changed at the start of this term, so policy is re-evaluated for all stacks
}

func newAccepter(renderer *renderer, watches *sources.Watches) *accepter {
	return &accepter{
		renderer: renderer, watches: watches,
		caches: make(map[swarm.SourceID]*sourceCache), unreadable: make(map[swarm.SourceID]string),
	}
}

// follow processes fetch reports one at a time and retries stacks that are waiting.
func (a *accepter) follow(ctx context.Context) error {
	lastReport := make(map[swarm.SourceID]gitsync.Report) // latest report that had a commit, replayed on retries
	retries := timers.New[swarm.SourceID]()
	prepare := time.After(prewarmDelay)
	defer a.loader.Close()
	for {
		var report gitsync.Report
		select {
		case <-ctx.Done():
			return nil
		case report = <-a.watches.Answers():
		case source := <-a.watches.Retries():
			report = lastReport[source]
		case <-retries.Fires(time.Now()):
			report = lastReport[retries.Due(time.Now())]
		case <-prepare:
			if len(a.store.View().Sources()) > 0 { // without a source there is no commit to load
				a.loader.Prepare(ctx)
			}
		}
		if report.Source == "" {
			continue
		}
		if report.Commit != nil {
			lastReport[report.Source] = gitsync.Report{Source: report.Source, Commit: report.Commit}
		}

		switch err := a.accept(ctx, report); {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, store.ErrNotLeader):
			return err
		case errors.Is(err, store.ErrStale): // lost a race with an operator
			retries.Set(report.Source, time.Now())
		case err != nil:
			a.log.Error("failed to process commit; retrying", "source", report.Source, "err", err)
			retries.Set(report.Source, time.Now().Add(retryDelay))
		case report.Commit != nil:
			retries.Set(report.Source, a.nextRetry(report.Source))
		}
		a.watches.Processed(report)
		if report.Commit != nil {
			prepare = time.After(prewarmDelay)
		}
	}
}

// prewarmDelay is how long after a commit the loader process for the next commit is started. The
// delay leaves the CPU to the rollout that has just begun.
const prewarmDelay = 3 * time.Second

// retryDelay is how long the leader waits before it retries a step that failed with an internal
// error, such as a full disk or an unreadable blob.
const retryDelay = 5 * time.Second

// nextRetry returns when to retry the source's waiting stacks, or the zero time if there are none.
// A stack waits when it needs something outside its own files, such as a registry or a secret.
func (a *accepter) nextRetry(source swarm.SourceID) time.Time {
	var waiting []swarm.Problem
	for _, record := range a.store.View().Stacks() {
		if record.Source == source && record.Problem != nil && (record.Problem.Kind == swarm.ProblemWaiting || a.caches[source].lacksSubmodule(record)) {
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
