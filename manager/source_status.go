package manager

import (
	"context"
	"path"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// seenInterval is how often a fetch that found no new commit is recorded in the Raft log.
const seenInterval = time.Minute

// scope identifies the branch, path and environment that a source was read with. If a change of
// scope would remove stacks, the removal needs approval. The branch is taken from the revision,
// because the remote's HEAD may now point to another branch.
func scope(source swarm.Source, revision swarm.Revision) string {
	return revision.Branch() + ":" + path.Clean("/"+source.Path) + ":" + source.Environment
}

// status returns the source's status after the commit has been processed. The seen argument is the
// time of the fetch. It is zero when a commit is retried without a fetch, which leaves the result
// of the last fetch unchanged.
func (c *commit) status(source swarm.Source, seen, now time.Time) swarm.SourceStatus {
	status := source.Status
	status.Head, status.Removed = c.revision, recent(source.Status.Removed, now)
	status.PassedOver, status.Rules, status.Refresh = c.passedOver, c.deploy, c.refresh
	status.Environment = c.inferred
	status.Overtaken = c.overtaken(source.Status)
	status.Refused, status.RefusedReason = without(status.Refused, c.revision), ""
	if c.asked == nil || !c.moved {
		status.Scope = scope(source, c.revision)
	}
	status.Removed = append(status.Removed, c.itemizedRemovals()...)
	if !seen.IsZero() {
		status.Seen = seen
		status.Problem, status.Since = problemSince(status, c.problem, now)
	}
	return status
}

// itemizedRemovals returns what the commit removes without approval. It names the services of stacks that
// stay, because a rollback may bring those back.
func (c *commit) itemizedRemovals() (all []swarm.Removal) {
	rest := c.removals
	for _, candidate := range c.candidates {
		for _, id := range candidate.removedServices() {
			if c.namesRemovals && candidate.problem == nil && rest.Services > 0 {
				all = append(all, swarm.Removal{At: rest.At, Services: 1, Service: id})
				rest.Services--
			}
		}
	}
	if rest.Stacks+rest.Services > 0 {
		all = append(all, rest)
	}
	return all
}

// overtaken returns the most recent commits that this commit supersedes. They are recorded so that
// a client waiting for one of them does not wait forever. The list includes the commit's parents,
// because a parent that was pushed just before it may never have been fetched.
func (c *commit) overtaken(before swarm.SourceStatus) []swarm.Revision {
	const maxOvertaken = 20
	if c.revision == before.Head {
		return before.Overtaken
	}
	list := slices.Clone(before.Overtaken)
	for _, parent := range c.parents {
		list = append(list, swarm.NewRevision(c.revision.Branch(), parent))
	}
	if before.Head != "" {
		list = append(list, before.Head)
	}
	list = slices.DeleteFunc(list, func(r swarm.Revision) bool { return r == c.revision }) // the branch was reset to this commit
	return list[max(0, len(list)-maxOvertaken):]
}

// problemSince returns the new problem and the time at which it first occurred.
func problemSince(status swarm.SourceStatus, problem string, now time.Time) (string, time.Time) {
	switch problem {
	case "":
		return "", time.Time{}
	case status.Problem:
		return problem, status.Since
	}
	return problem, now
}

// recent returns the removals of the last 24 hours.
func recent(removals []swarm.Removal, now time.Time) []swarm.Removal {
	return slices.DeleteFunc(slices.Clone(removals), func(r swarm.Removal) bool { return now.Sub(r.At) > 24*time.Hour })
}

func (a *accepter) recordProblem(ctx context.Context, source swarm.Source, problem string) error {
	status, problem := source.Status, storableText(problem)
	if status.Problem == problem {
		return nil
	}
	now := a.now()
	status.Problem, status.Since = problemSince(status, problem, now)
	return a.propose(ctx, store.Command{SawSource: &store.SawSource{Source: source.ID, Status: status}})
}

// maxRefused is how many rejected commits a source remembers for clients that use --wait.
const maxRefused = 20

// refusalLevel is the first data level that records rejected commits.
const refusalLevel = 15

// recordRefusal records that an entire commit is rejected because its stacks cannot be listed.
func (a *accepter) recordRefusal(ctx context.Context, source swarm.Source, commit *gitsync.Commit, reason string) error {
	status, revision, reason := source.Status, commit.Revision, storableText(reason)
	if status.Problem == reason && (status.RefusedReason == reason || !a.store.Speaks(refusalLevel)) {
		return nil
	}
	refused := append(without(status.Refused, revision), revision)
	status.Refused, status.RefusedReason = refused[max(0, len(refused)-maxRefused):], reason
	status.Problem, status.Since = problemSince(status, reason, a.now())
	command := store.Command{SawSource: &store.SawSource{Source: source.ID, Status: status}}
	if source.Status.RefusedReason != reason { // which names the commit
		command.Change = describeCommit(commit)
		command = a.store.Recorded(command)
	}
	return a.propose(ctx, command)
}

// describeCommit returns what the record of a commit says about it.
func describeCommit(commit *gitsync.Commit) *changelog.Request {
	return &changelog.Request{Author: changelog.Bounded(commit.Author), Summary: changelog.Bounded(commit.Subject)}
}

func without(revisions []swarm.Revision, revision swarm.Revision) []swarm.Revision {
	return slices.DeleteFunc(slices.Clone(revisions), func(r swarm.Revision) bool { return r == revision })
}

// recordUnchanged records a successful fetch that found no new commit. This clears the source's
// problem, unless the latest commit is itself unreadable.
func (a *accepter) recordUnchanged(ctx context.Context, source swarm.Source, report gitsync.Report) error {
	status := source.Status
	status.Seen = report.At
	status.Problem, status.Since = problemSince(status, a.unreadable[source.ID], report.At)
	if status.Problem == source.Status.Problem && report.At.Sub(source.Status.Seen) < seenInterval {
		return nil
	}
	return a.propose(ctx, store.Command{SawSource: &store.SawSource{Source: source.ID, Status: status}})
}
