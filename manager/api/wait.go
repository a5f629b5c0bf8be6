package api

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	waitDebounce      = 50 * time.Millisecond // minimum interval between status computations
	waitDelayFactor   = 10                    // also wait this many times the duration of the last check, to limit CPU use with thousands of stacks
	waitFetchInterval = 5 * time.Second       // how often the source is fetched again
	certificateWait   = time.Minute           // how long a healthy outcome waits for the certificates of new domains

	// hostCheckWait is the time within which a node checks its firewall and ports again (10 s) and reports the result (2 s).
	hostCheckWait = 15 * time.Second
)

func (s *Server) wait(ctx context.Context, in *waitQuery) (func(context.Context, emitter) error, error) {
	goal := Goal{Stack: swarm.StackName(in.Stack), Services: in.Services, Revision: in.Revision, After: in.After, Accepted: in.Accepted}
	goal.Source, goal.IgnoreBuilds, goal.Variables = swarm.SourceID(in.Source), in.IgnoreBuilds, in.Variables
	goal.Change = in.Change
	for _, stack := range in.Stacks {
		goal.Stacks = append(goal.Stacks, swarm.StackName(stack))
	}
	if goal.Revision != "" && !status.LeastDigits(goal.Revision) {
		return nil, Invalid(fmt.Sprintf("invalid commit %q", goal.Revision), "use at least four characters of the commit ID, as printed by git rev-parse HEAD")
	}
	if snap := s.snapshot(ctx, goal.Stack); goal.Stack != "" && goal.Revision == "" && goal.Change == "" {
		if _, ok := snap.Record(goal.Stack); !ok {
			return nil, snap.noStack(goal.Stack)
		}
	}
	limit := time.Duration(in.Seconds) * time.Second
	return func(ctx context.Context, emit emitter) error {
		deadline, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		outcome, err := s.await(deadline, goal, emit)
		if ctx.Err() != nil || err != nil {
			return err
		}
		return emit(WaitLine{Outcome: &outcome})
	}, nil
}

// await emits progress updates until the goal is reached or ctx is canceled.
func (s *Server) await(ctx context.Context, goal Goal, emit emitter) (Outcome, error) {
	changes := s.Changes()
	defer changes.Close()
	fetchCtx, stop := context.WithCancel(ctx)
	defer stop()
	passed := make(chan swarm.SourceID)
	if goal.Revision != "" {
		go s.pollSources(fetchCtx, goal, passed)
	}

	var seen status.Progress
	branches := branchCheck{s, goal, map[swarm.SourceID]bool{}, map[swarm.SourceID]bool{}}
	last, healthy, began := "", uint64(0), time.Now()
	var orderedSince time.Time
	for {
		changed, start := changes.Next(), time.Now()
		snap := s.goalSnapshot(ctx, goal)
		seen.Add(snap, goal.Revision)
		select {
		case source := <-passed:
			seen.Pass(source)
		default:
		}
		outcome, pending, ok := snap.JudgeAll(goal, seen)
		delay := max(waitDebounce, waitDelayFactor*time.Since(start))
		if ok {
			switch stands, err := branches.confirm(ctx, snap, outcome, &seen); {
			case err != nil && ctx.Err() != nil:
				return status.TimedOut(outcome, []string{err.Error()}), nil
			case err != nil:
				ok, pending, delay = false, []string{err.Error()}, waitFetchInterval
			case !stands:
				continue
			}
		}
		switch {
		case !ok:
			healthy = 0
		case outcome.Code != CodeHealthy && time.Since(began) < hostCheckWait && failsOnlyByHosts(snap, goal, seen):
			healthy, pending = 0, []string{"waiting for the nodes to check their firewalls and ports again"} // one may just have been changed
		case outcome.Code != CodeHealthy:
			return outcome, nil
		default:
			if hosts := s.awaitedHosts(snap, goal); len(hosts) > 0 {
				if orderedSince = cmp.Or(orderedSince, start); time.Since(orderedSince) < certificateWait {
					healthy, pending = 0, []string{"waiting for the TLS certificate of " + status.FirstFew(hosts)}
					break
				}
			}
			healthy = cmp.Or(healthy, s.View().Index()) // snap may be older than the certificates
			if !s.awaitNodes(ctx, healthy) {
				return outcome, nil
			}
			continue // a task may have exited while we waited
		}
		if text := fmt.Sprint(pending); text != last {
			last = text
			if err := emit(WaitLine{Pending: pending}); err != nil {
				return Outcome{}, err
			}
		}
		if waitForChangeOrTick(ctx, changed, delay) != nil {
			if ok { // a slow CA does not fail a rollout
				return outcome, nil
			}
			if detailed := snap.Pending(goal, seen); len(detailed) > 0 {
				pending = detailed
			}
			return status.TimedOut(outcome, pending), nil
		}
	}
}

// failsOnlyByHosts reports whether a wait that has failed would not have without the nodes' findings and port conflicts.
func failsOnlyByHosts(snap Snapshot, goal Goal, seen status.Progress) bool {
	snap.Nodes = slices.Clone(snap.Nodes)
	for i := range snap.Nodes {
		snap.Nodes[i].Description.HostFindings, snap.Nodes[i].Description.HostPorts = nil, nil
	}
	outcome, _, ended := snap.JudgeAll(goal, seen)
	return !ended || outcome.Code == CodeHealthy
}

// awaitedHosts returns the domains of the goal's stacks that are about to get a certificate.
func (s *Server) awaitedHosts(snap Snapshot, goal Goal) []string {
	if s.AwaitedHosts == nil {
		return nil
	}
	return s.AwaitedHosts(slices.DeleteFunc(slices.Clone(snap.Endpoints), func(e swarm.Endpoint) bool {
		stack := e.Service.Stack()
		return goal.Stack != "" && goal.Stack != stack || len(goal.Stacks) > 0 && !slices.Contains(goal.Stacks, stack)
	}))
}

// waitForChange blocks until the next change. It then sleeps for the debounce interval, so that a
// burst of changes is handled once.
func waitForChange(ctx context.Context, changed <-chan struct{}, debounce time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-changed:
	}
	if debounce == 0 {
		return nil
	}
	return sleep.For(ctx, debounce)
}

// waitForChangeOrTick is like waitForChange, but also returns if nothing changes for one second or
// for the debounce interval, whichever is longer. Some wait conditions depend only on time.
func waitForChangeOrTick(ctx context.Context, changed <-chan struct{}, debounce time.Duration) error {
	tickCtx, cancel := context.WithTimeout(ctx, max(time.Second, debounce))
	defer cancel()
	_ = waitForChange(tickCtx, changed, debounce)
	return ctx.Err()
}

const (
	convergePollInterval = 10 * time.Millisecond
	convergeTimeout      = 5 * time.Second // stop waiting for slow nodes after this long
)

// awaitNodes blocks until every node's load balancer has applied the state at the given Raft index.
// Only then do healthy replicas receive traffic. It returns true if it had to wait and the nodes
// caught up before the timeout.
func (s *Server) awaitNodes(ctx context.Context, index uint64) (waited bool) {
	for deadline := time.Now().Add(convergeTimeout); !s.streams().Follow(index) && ctx.Err() == nil; waited = true {
		if time.Now().After(deadline) {
			return false
		}
		_ = sleep.For(ctx, convergePollInterval)
	}
	return waited && ctx.Err() == nil
}

func (s *Server) goalSnapshot(ctx context.Context, goal Goal) Snapshot {
	ctx = context.WithoutCancel(ctx) // content must still be readable after the timeout
	if goal.Stack == "" {
		return s.snapshot(ctx).Snapshot
	}
	return s.snapshot(ctx, goal.Stack).Snapshot
}

// pollSources repeatedly fetches the sources that do not have the awaited revision yet. Polling is
// needed because a wait can start before the push reaches the git server.
//
// A source can skip the revision if another commit is pushed right after it. The ID of such a
// source is sent on the passed channel.
func (s *Server) pollSources(ctx context.Context, goal Goal, passed chan<- swarm.SourceID) {
	searched := map[swarm.SourceID]swarm.Revision{} // the last head whose history was searched, by source
	for {
		for _, source := range s.pendingSources(ctx, goal) {
			if err := s.Sources.SyncSource(ctx, source.ID); err != nil && ctx.Err() == nil {
				s.Log.Debug("failed to fetch source while waiting for a revision", "source", source.ID, "err", err)
			}
		}
		if !slices.ContainsFunc(s.View().Sources(), func(source swarm.Source) bool { return status.HasRead(source, goal.Revision) }) {
			for _, source := range s.pendingSources(ctx, goal) {
				if searched[source.ID] != source.Status.Head && s.searchHistory(ctx, source.ID, goal, passed) {
					searched[source.ID] = source.Status.Head
				}
			}
		}
		if sleep.For(ctx, waitFetchInterval) != nil {
			return
		}
	}
}

// pendingSources returns the sources that may contain the goal's revision but have not synced it
// yet.
func (s *Server) pendingSources(ctx context.Context, goal Goal) []swarm.Source {
	view := s.View()
	record, known := view.Stack(goal.Stack)
	return slices.DeleteFunc(slices.Clone(view.Sources()), func(source swarm.Source) bool {
		return known && source.ID != record.Source || !access.CallerOf(ctx).Sees(source.ID) || status.HasRead(source, goal.Revision)
	})
}

// searchHistory looks for the awaited revision among the ancestors of the source's head commit. If
// it finds the revision, it sends the source's ID on the passed channel. It returns false if the
// search failed and should be retried.
func (s *Server) searchHistory(ctx context.Context, source swarm.SourceID, goal Goal, passed chan<- swarm.SourceID) bool {
	if !status.Distinct(goal.Revision) {
		return true
	}
	found, err := s.fullSources().WentPast(ctx, source, func(r swarm.Revision) bool { return status.Matches(r, goal.Revision) })
	if err != nil && ctx.Err() == nil {
		s.Log.Debug("failed to search source history while waiting for a revision", "source", source, "err", err)
	}
	if found {
		select {
		case passed <- source:
		case <-ctx.Done():
		}
	}
	return err == nil
}
