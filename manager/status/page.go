package status

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// New computes the page of `gitswarm status`. Equal snapshots give equal
// pages.
func New(s Snapshot) Status {
	s, previews := s.split()
	page := Status{
		Now: s.Now, Index: s.Index,
		Sources: []Source{}, Problems: []Problem{}, Stacks: []Stack{},
	}
	for _, record := range s.examined() {
		stack := s.StackOf(record)
		page.Stacks = append(page.Stacks, stack)
		if !record.IsStopped() {
			page.Healthy.count(stack.Runtime == RuntimeHealthy)
		}
	}

	for _, record := range s.inFocus(previews) {
		page.Previews = append(page.Previews, s.StackOf(record))
	}
	for _, node := range s.Nodes {
		page.Nodes.count(node.State == swarm.NodeReady)
		if node.Role == swarm.RoleManager {
			page.Managers.count(s.votes(node))
		}
	}
	for _, source := range s.Sources {
		view := s.withWindow(SourceOf(source, s.Stacks), source)
		if _, _, reading := s.readingProblem(source.ID); reading && view.Sync == Synced {
			view.Sync = Waiting
		}
		page.Sources = append(page.Sources, view)
	}

	page.Images = s.imageCopies()
	if !s.Restricted {
		page.StateBackups = s.stateBackups()
		page.FloatingIP = s.FloatingIPStatus()
	}

	page.Problems = append(page.Problems, s.problems(page.Stacks)...)
	page.briefWaits = s.writerProblems(true)
	names := HostNames(s.Nodes)
	for i := range page.Problems {
		s.nameEnvironment(&page.Problems[i])
		page.Problems[i].Text = names.Replace(page.Problems[i].Text)
	}
	return page
}

// StackOf computes what users see of a stack.
func (s Snapshot) StackOf(r swarm.StackRecord) Stack {
	stack := s.stackOf(r)
	if r.IsIdle() && stack.Runtime == RuntimeHealthy {
		stack.Runtime = RuntimeIdle
	}
	if reading, at, ok := s.readingProblem(r.Source); ok && at == r.Name && stack.Sync == Synced {
		stack.Sync, stack.Why = Stale, reading.Text
	}
	stack.Environment = s.EnvironmentOf(r.Of())
	stack.Volumes, stack.Upgrades = s.ProtectionOf(r), s.upgradesOf(r.Name)
	stack.Builds = s.BuildsOf(r)
	stack.KV = s.usesKV(r)
	if stack.Runtime == RuntimeHealthy && slices.ContainsFunc(stack.Volumes, func(v Protection) bool { return v.Restore != nil }) {
		stack.Runtime = RuntimeDegraded // its containers are healthy, but do not have the data that the operator asked for
	}
	if stack.Runtime == RuntimeHealthy && slices.ContainsFunc(s.crashProblems(r), func(p Problem) bool { return p.Code == codeCrashLoop }) {
		stack.Runtime = RuntimeDegraded // it is between two crashes
	}
	stack.Actions, stack.Next = stackActions(r, stack), nextAction(r, stack)
	return stack
}

// stackOf is StackOf for whoever asks whether the stack is well: an idle one is.
func (s Snapshot) stackOf(r swarm.StackRecord) Stack {
	source, _ := s.source(r.Source)
	// A suspended stack is judged by what runs, but shows the revision and images that it has accepted.
	resumed := r
	resumed.Suspended = ""
	goal := Target(resumed)
	stack := Stack{
		Name: string(r.Name), Source: string(r.Source), Path: r.Path,
		Sync: syncOf(r, source), Revision: string(goal.Revision),
		Head: string(r.Head.Revision), Accepted: string(r.Accepted.Revision), Running: string(r.Healthy.Revision),
		Why: whyDifferent(r), Services: []Service{},
		Problem: ProblemOf(r.Problem), Suspended: suspended(r), Removing: r.Removing, Detached: detached(r, source),
		Warnings: FindingsOf(s.withStorageWarnings(r, warnings(r))),
	}

	content, known := s.ContentOf(Target(r))
	if content != nil {
		accepted := content
		if r.Suspended != "" {
			accepted, _ = s.ContentOf(goal)
		}
		for _, service := range content.Services {
			shown := s.ServiceOf(r, service, s.Tasks[r.Name])
			if accepted != content {
				if next, stays := accepted.Service(service.Name); stays {
					shown.Image, shown.Manifest = next.Task.Image, string(next.Task.Manifest)
				}
			}
			stack.Services = append(stack.Services, shown)
		}
	}
	for _, service := range stack.Services {
		stack.Working.count(service.Runtime == RuntimeHealthy)
		stack.Replicas.Well += service.Replicas.Well
		stack.Replicas.Of += service.Replicas.Of
	}
	stack.Runtime = runtimeOf(stack.Services, known)
	if stack.Runtime == RuntimeDegraded && servesNothing(content.Services, stack.Services) {
		stack.Runtime = RuntimeDown
	}
	stack.Preview, stack.URLs = previewOf(r, content), content.URLs()
	s.markStopped(r, &stack)
	if r.Preview != nil && r.AwaitsBuild() { // `preview apply` prints the URLs before the build ends
		unbuilt, _ := s.ContentOf(r.Head)
		stack.Preview.URLs = unbuilt.URLs()
	}
	stack.Rollout = s.RolloutOf(r, content)
	return stack
}

// ContentOf is a revision as it was rendered, if that can be read.
// It omits pre_start steps, which are not services to users.
func (s Snapshot) ContentOf(rendered swarm.Rendered) (stack *swarm.Stack, known bool) {
	stack, known = s.contentWithSteps(rendered)
	return stack.WithoutPreStart(), known
}

func (s Snapshot) contentWithSteps(rendered swarm.Rendered) (stack *swarm.Stack, known bool) {
	if rendered.Content == "" || s.Content == nil {
		return nil, false
	}
	return s.Content(rendered.Content)
}

// RolloutOf is the current or last rollout, or nil before the first.
func (s Snapshot) RolloutOf(r swarm.StackRecord, content *swarm.Stack) *Rollout {
	rollout := r.Rollout
	if rollout.Phase == swarm.PhaseNone {
		return nil
	}
	return &Rollout{
		ID: rollout.ID, Phase: string(rollout.Phase),
		Revision: string(rollout.To.Revision), From: string(rollout.From.Revision),
		Author: rollout.To.Author, Subject: rollout.To.Subject, Operator: rollout.Operator,
		Began: rollout.Began, Over: optionalTime(rollout.Over),
		Deadline: optionalTime(deadline(r, content, s.Tasks[r.Name])),
		Why:      rollout.Why, FailedBy: rollout.FailedBy,
		Analyses: analysesOf(rollout.Phase, rollout.Analyses), Evidence: evidence(rollout.Analyses),
		PreStart: s.preStartResults(rollout.PreStart, false),
	}
}

// History lists the rollouts of a stack, the newest first.
func (s Snapshot) History(r swarm.StackRecord) []Rollout {
	rollouts := []Rollout{}
	if !r.Rollout.Phase.Ended() {
		content, _ := s.ContentOf(Target(r))
		rollouts = append(rollouts, *s.RolloutOf(r, content))
		rollouts[0].PreStart = s.preStartResults(r.Rollout.PreStart, true)
	}
	for _, ended := range r.History {
		rollouts = append(rollouts, Rollout{
			ID: ended.ID, Phase: string(ended.Phase), Revision: string(ended.To.Revision), Built: s.builtFor(r, ended),
			Author: ended.To.Author, Subject: ended.To.Subject, Operator: ended.Operator,
			Began: ended.Began, Over: optionalTime(ended.Over), Why: ended.Why,
			Analyses: analysesOf(ended.Phase, ended.Analyses), Evidence: evidence(ended.Analyses),
			PreStart: s.preStartResults(ended.PreStart, true),
		})
	}
	return rollouts
}

// defaultDeadline is how long a new task may take to turn healthy unless
// x-gitswarm.progress_deadline says so.
const defaultDeadline = 10 * time.Minute

// deadline is when the first of the rollout's tasks must be healthy, or zero.
func deadline(r swarm.StackRecord, content *swarm.Stack, tasks []swarm.Task) time.Time {
	var first time.Time
	if r.Rollout.Phase.Ended() {
		return first
	}
	for _, task := range tasks {
		waiting := task.Desired == swarm.DesiredRun && task.Status.State < swarm.TaskHealthy && !task.Touched.IsZero()
		if task.Rollout != r.Rollout.ID || !waiting || !task.Status.Closed.None() { // closed ports have a shorter limit
			continue
		}
		allowed := defaultDeadline
		if service, ok := content.Service(task.Service.Name()); ok && service.Deadline > 0 {
			allowed = service.Deadline
		}
		if end := task.Touched.Add(allowed); first.IsZero() || end.Before(first) {
			first = end
		}
	}
	return first
}

// whyDifferent says why head, accepted and running are not one revision.
func whyDifferent(r swarm.StackRecord) string {
	head, accepted, running := r.Head.Revision, r.Accepted.Revision, r.Healthy.Revision
	switch {
	case r.Problem != nil:
		return fmt.Sprintf("%s is not rolled out: %s", shortCommit(head), r.Problem.Text)
	case accepted == running:
		return ""
	case r.Rollout.Phase == swarm.PhaseRolledBack || r.Rollout.Phase == swarm.PhaseRollingBack:
		return fmt.Sprintf("%s failed and is not tried again: %s", shortCommit(accepted), r.Rollout.Why)
	case r.Rollout.Phase == swarm.PhaseFailed || r.Rollout.Phase == swarm.PhasePaused:
		return fmt.Sprintf("%s failed: %s", shortCommit(accepted), r.Rollout.Why)
	case r.Rollout.Phase == swarm.PhaseWaiting:
		return fmt.Sprintf("%s is waiting: %s", shortCommit(accepted), r.Rollout.Why)
	case !r.Rollout.Phase.Ended():
		return strings.TrimSuffix(fmt.Sprintf("%s is being rolled out: %s", shortCommit(accepted), r.Rollout.Why), ": ")
	}
	return ""
}

// shortCommit is the form of a revision within a sentence: "3f2c91a".
func shortCommit(r swarm.Revision) string {
	commit := r.Commit()
	return commit[:min(len(commit), 7)]
}

// suspended says why the stack does not follow its repository, or "".
func suspended(r swarm.StackRecord) string {
	if r.Suspended == "" && r.Applied != nil && !r.Applied.Local() {
		return r.Applied.String()
	}
	return r.Suspended
}
