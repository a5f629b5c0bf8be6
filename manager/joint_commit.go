package manager

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/gitswarm/gitswarm/internal/singlewriter"
	"github.com/gitswarm/gitswarm/manager/internal/joint"
	"github.com/gitswarm/gitswarm/manager/internal/manual"
	"github.com/gitswarm/gitswarm/manager/internal/revisions"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// maxJointCommits bounds Joint.Commits for a stack that keeps failing.
const maxJointCommits = 16

// joinStacks ties the stacks of a commit or an apply together if one of them gives something up; see package joint.
func (r *renderer) joinStacks(ctx context.Context, view *store.View, p *proposal, accept *store.AcceptStacks) error {
	source, revision := jointOrigin(p, accept)
	if source == "" || !r.store.Speaks(swarm.ChangeLevel) {
		return nil
	}
	offered := sync.OnceValues(func() (map[string][]swarm.Revision, error) { return r.offeredData(ctx, view, source) })
	taken, unfinished := p.takenItems(), p.unfinishedCommits()
	var parts, givers []*swarm.Joint
	for i := range accept.Stacks {
		s := &accept.Stacks[i]
		record, _ := view.Stack(s.Name)
		if s.Problem != nil && s.Problem.Superseded || waitsBehindApply(record, s.Problem) { // nothing may wait for it
			continue
		}
		before, errBefore := r.content(ctx, revisions.Base(record).Content)
		next, errNext := r.content(ctx, s.Head.Content)
		if err := errors.Join(errBefore, errNext); err != nil {
			return err
		}
		refused := next == nil && !s.Removed
		gives := !refused && isGiver(record, before, next, taken)
		s.Joint = swarm.Joint{
			Commits: record.Joint.Commits,
			Waits:   gives || takesVolume(view, *s) || refused && record.Joint.Waits,
			Passive: s.Removed && !abandonsMove(record, *s) || s.Problem != nil && s.Problem.InUse,
		}
		if record.Name == "" { // it may be a receiver under a new name, which its givers must still wait for
			addCommits(&s.Joint, unfinished...)
		}
		if gives {
			s.Joint.Nodes = directoryNodes(view, singlewriter.AbandonedWriters(before, next))
		}
		for _, item := range joint.Taken(before, next) {
			if item.Data == "" {
				continue
			}
			commits, err := offered()
			if err != nil {
				return err
			}
			addCommits(&s.Joint, commits[item.Data]...)
		}
		if isPartOfCommit(record, *s) {
			if parts = append(parts, &s.Joint); gives {
				givers = append(givers, &s.Joint)
			}
		}
	}
	tieTogether(revision, parts, givers)
	for i := range accept.Stacks {
		if s := &accept.Stacks[i]; len(s.Joint.Commits) == 0 {
			s.Joint = swarm.Joint{}
		}
	}
	return nil
}

// jointOrigin identifies a commit, or an apply of several stacks. The source is empty for any other proposal.
func jointOrigin(p *proposal, accept *store.AcceptStacks) (swarm.SourceID, swarm.Revision) {
	switch {
	case accept == nil, p.keepsJoints:
	case accept.Source != "":
		return accept.Source, accept.Status.Head
	case len(accept.Stacks) > 1 && accept.Stacks[0].Applied != nil:
		return p.source.ID, accept.Stacks[0].Head.Revision
	}
	return "", ""
}

// waitsBehindApply reports whether a commit with the given problem is no part of the stack's joint change,
// because that change is an apply which the stack has accepted.
func waitsBehindApply(record swarm.StackRecord, problem *swarm.Problem) bool {
	applied := func(revision swarm.Revision) bool { return revision.Branch() == manual.AppliedRef }
	blocked := problem != nil && problem.Kind == swarm.ProblemApplied
	return blocked && applied(record.Accepted.Revision) && slices.ContainsFunc(record.Joint.Commits, applied)
}

// isGiver reports whether a running stack loses a service or data between two revisions.
func isGiver(record swarm.StackRecord, before, next *swarm.Stack, taken map[joint.Item]bool) bool {
	runs := record.Healthy.Content != "" && !record.IsStopped() && !record.Removing
	return runs && joint.MayStopFirst(joint.Given(before, next), taken)
}

// unfinishedCommits returns the joint changes of the stacks that a proposal removes before they were ever healthy.
func (p *proposal) unfinishedCommits() (commits []swarm.Revision) {
	for _, record := range p.removed {
		if record.Healthy.Content == "" {
			commits = append(commits, record.Joint.Commits...)
		}
	}
	return commits
}

// takenItems returns what the stacks of a proposal gain.
func (p *proposal) takenItems() map[joint.Item]bool {
	taken := make(map[joint.Item]bool)
	for _, c := range p.candidates {
		for _, item := range joint.Taken(c.healthy, c.stack) {
			taken[item] = true
		}
	}
	return taken
}

// tieTogether adds a commit to its parts if one of its givers has another part to wait for.
func tieTogether(commit swarm.Revision, parts, givers []*swarm.Joint) {
	awaited := slices.DeleteFunc(slices.Clone(parts), func(part *swarm.Joint) bool { return part.Passive })
	needed := false
	for _, giver := range givers {
		if slices.ContainsFunc(awaited, func(part *swarm.Joint) bool { return part != giver }) {
			needed = true
		} else {
			giver.Waits = len(giver.Commits) > 0
		}
	}
	if !needed {
		return
	}
	for _, part := range parts {
		addCommits(part, commit)
	}
}

func addCommits(j *swarm.Joint, commits ...swarm.Revision) {
	for _, commit := range commits {
		if !slices.Contains(j.Commits, commit) {
			j.Commits = append(slices.Clip(j.Commits[:min(len(j.Commits), maxJointCommits-1)]), commit)
		}
	}
}

// isPartOfCommit is false for a stack that stays as it is, or that is only refused once more.
func isPartOfCommit(record swarm.StackRecord, s store.AcceptStack) bool {
	switch {
	case s.Removed:
		return true
	case s.Problem == nil:
		return s.Head.Content != record.Accepted.Content
	}
	repeated := record.Problem != nil && record.Problem.Kind == s.Problem.Kind && record.Inputs.Digest == s.Inputs.Digest
	return !repeated || s.Problem.Kind == swarm.ProblemApproval
}

// abandonsMove reports whether an update asks to remove a stack that is still rolling out its part of a joint
// change. Until that is approved, its givers must be able to return.
func abandonsMove(record swarm.StackRecord, s store.AcceptStack) bool {
	takesPart := len(record.Joint.Commits) > 0 && !record.Joint.Passive // otherwise only its own removal has joined them
	unfinished := takesPart && record.Accepted.Content != record.Healthy.Content
	return unfinished && s.Problem != nil && s.Problem.Kind == swarm.ProblemApproval
}

// takesVolume reports whether accepting a stack would make it the owner of another stack's volume.
func takesVolume(view *store.View, s store.AcceptStack) bool {
	return s.Transfer != nil && slices.ContainsFunc(s.Transfer.Volumes, func(v swarm.VolumeName) bool {
		owner := view.VolumeOwner(v.ID)
		return owner != s.Name && owner != s.Transfer.From
	})
}

// offeredData returns the commits by which a source's stacks are giving up data. A later commit may name
// another receiver for it.
func (r *renderer) offeredData(ctx context.Context, view *store.View, source swarm.SourceID) (map[string][]swarm.Revision, error) {
	offered := make(map[string][]swarm.Revision)
	for record := range view.EachStack() {
		if record.Source != source || !record.Joint.Waits && !record.Joint.MayReturn() {
			continue
		}
		contents, err := r.jointContents(ctx, *record)
		if err != nil {
			return nil, err
		}
		for _, item := range joint.Given(contents.from, contents.next) {
			offered[item.Data] = record.Joint.Commits
		}
	}
	return offered, nil
}

// directoryNodes returns where the single-replica writers of host directories run.
func directoryNodes(view *store.View, writers []singlewriter.Writer) map[string]swarm.NodeID {
	nodes := make(map[string]swarm.NodeID)
	for _, w := range writers {
		binds := slices.ContainsFunc(w.Spec.Mounts, func(m swarm.Mount) bool { return m.Kind == swarm.MountBind })
		if !binds || w.Service.Replicas != 1 || w.Service.Mode.PerNode() {
			continue
		}
		for task := range view.EachTask(w.Stack) {
			if task.Service == w.ID() && task.Run == nil && task.Node != "" && task.Status.State.Live() {
				nodes[w.Service.Name] = task.Node
			}
		}
	}
	return nodes
}
