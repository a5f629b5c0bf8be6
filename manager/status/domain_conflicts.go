package status

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// domainConflictProblems reports services whose routes are inactive because another stack owns the
// domain. Normally a rollout waits until the domain is free. Routes from Traefik labels can bypass
// that wait, because they can appear long after the rollout.
func (s Snapshot) domainConflictProblems(r swarm.StackRecord) []Problem {
	content, _ := s.ContentOf(Target(r))
	if content == nil || s.Hosts == nil || r.Removing {
		return nil
	}
	var texts []string
	for _, service := range content.Services {
		if err := s.Hosts(swarm.NewServiceID(r.Name, service.Name), service.Routes); err != nil && s.conflictsInGit(r, service.Name) {
			texts = append(texts, fmt.Sprintf("%s is not receiving HTTP requests yet: %v", service.Name, err))
		}
	}
	if len(texts) == 0 {
		return nil
	}
	if more := len(texts) - 1; more > 0 {
		texts[0] += fmt.Sprintf(" (+%d more)", more)
	}
	return []Problem{{Code: codeDomainConflict, Subject: string(r.Name), Text: texts[0], Action: listRoutes}}
}

// conflictsInGit reports whether a service's domain conflict is also in the newest commit. If it is not, the
// domain has moved to another stack, and the service keeps serving its other domains.
func (s Snapshot) conflictsInGit(r swarm.StackRecord, name string) bool {
	head, _ := s.ContentOf(r.Head)
	if head == nil {
		return r.Problem == nil
	}
	service, _ := head.Service(name)
	return s.Hosts(swarm.NewServiceID(r.Name, name), service.Routes) != nil
}

// handoverProblem explains a stack's sync state if a domain, alias or port that moves is the reason for it.
func (s Snapshot) handoverProblem(r swarm.StackRecord, stack Stack) (Problem, bool) {
	handover := r.Rollout.Handover
	problem := Problem{Code: codeCommitWaiting, Action: action(viewStack, "status", handover.Peer)}
	switch {
	case handover.Peer == "" && r.Leaves() && r.Joint.MayReturn():
		return s.awaitedReceiverProblem(r)
	case handover.Peer == "":
	case r.Removing:
		if problem.Text = "not removed yet: " + handover.Why; handover.Failed {
			problem.Code = codeRolloutFailed
		}
	case r.Rollout.Withdrawn && stack.Sync == RolledBack:
		problem.Code, problem.Since, problem.Text = codeRolledBack, r.Rollout.Over, s.rolledBackProblem(r, stack).Text
	case handover.Ready && handover.Blocked && stack.Sync == Rolling:
		problem.Since, problem.Text = r.Rollout.Began, shortCommit(r.Rollout.To.Revision)+" is waiting: "+handover.Why
	case handover.Ready && stack.Sync == Waiting && r.Problem == nil:
		problem.Since, problem.Text = r.Rollout.Began, rolloutWaitProblem(r).Text
	}
	return problem, problem.Text != ""
}

// awaitedReceiverProblem explains why a removed stack is still listed: it returns if its receiver fails.
func (s Snapshot) awaitedReceiverProblem(giver swarm.StackRecord) (Problem, bool) {
	r, found := s.awaitedReceiver(giver)
	until := fmt.Sprintf("until stack %s is healthy", r.Name)
	if r.Rollout.HoldsCanary() {
		until = fmt.Sprintf("until the canary of stack %s is promoted", r.Name)
	} else if handover := r.Rollout.Handover; handover.Ready {
		until = fmt.Sprintf("while stack %s waits: %s", r.Name, handover.Why)
	}
	return Problem{
		Code: codeRolloutRunning, Text: "being removed: kept for a rollback " + until,
		Action: cmp.Or(promote(r), action(viewStack, "status", r.Name)),
	}, found
}

// awaitedReceiver returns an unfinished stack of the change that a giver may return from.
func (s Snapshot) awaitedReceiver(giver swarm.StackRecord) (swarm.StackRecord, bool) {
	if !giver.Joint.MayReturn() {
		return swarm.StackRecord{}, false
	}
	shared := func(commit swarm.Revision) bool { return slices.Contains(giver.Joint.Commits, commit) }
	for _, r := range s.Stacks {
		unfinished := !r.Removing && r.Accepted.Content != r.Healthy.Content
		if unfinished && r.Source == giver.Source && slices.ContainsFunc(r.Joint.Commits, shared) {
			return r, true
		}
	}
	return swarm.StackRecord{}, false
}
